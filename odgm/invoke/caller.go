package invoke

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"encoding/hex"
	"strings"
	"time"

	"github.com/hpcclab/oaas-go/api/fault"
	"github.com/hpcclab/oaas-go/odgm/call"
	"github.com/hpcclab/oaas-go/odgm/object"
)

// Key is the secret with which processes make and check the proofs of calls.
type Key [sha256.Size]byte

// NewKey returns the key of processes with a secret, which can have any length.
func NewKey(secret []byte) Key { return sha256.Sum256(secret) }

// clockSlack is how long a proof holds after the deadline of its call, since the clocks of machines
// differ.
const clockSlack = time.Minute

// openEnd is how long a proof holds that does not say when it ends, from the beginning of its call:
// those of earlier releases, and those of [Executor.Prove].
const openEnd = 24 * time.Hour

// Caller returns the method that makes a call, if its chain proves that, and the time at which the
// proof ends. This method is the last hop; the chain proves it if it is the one that the function of
// that hop received. A chain that was passed on further, shortened or invented proves nothing, and
// found is false. If the proof has ended, the error is the fault StaleCall. The call itself can have
// ended before.
func (k *Key) Caller(chain call.Chain) (hop call.Hop, until time.Time, found bool, err error) {
	hop, found = chain.Caller()
	if !found || subtle.ConstantTimeCompare([]byte(hop.Proof), []byte(k.proof(&hop))) != 1 {
		return call.Hop{}, time.Time{}, false, nil
	}
	if until = time.Unix(hop.Until, 0); hop.Until == 0 {
		until = created(strings.TrimPrefix(hop.Call, noCall)).Add(openEnd)
	}
	if time.Now().After(until) {
		err = fault.New(fault.StaleCall, "the Oaas-Chain of a call of %s/%s was valid until %s: a function has the rights of its class only while its call runs",
			hop.Ref, hop.Method, until.UTC().Format(time.RFC3339))
	}
	hop.Proof, hop.Until = "", 0
	return hop, until, true, err
}

// Caller is like [Key.Caller]. If the proven call has already ended, it returns the fault
// StaleCall. For calls that run in another process with the same secret, it can only check the end
// of the proof.
func (x *Executor) Caller(chain call.Chain) (hop call.Hop, found bool, err error) {
	if hop, _, found, err = x.key.Caller(chain); !found || err != nil {
		return hop, found, err
	}
	return hop, true, x.cfg.Boxes.Running(hop)
}

// Hops returns [call.Call.Hops] of the call that makes a request with this chain, if that call runs
// in this process. Functions do not know the number, so they cannot pass it on.
func (x *Executor) Hops(chain call.Chain) (hops uint32) {
	if by, chained := chain.Caller(); chained {
		stored, _ := x.hops.Load(by.Call)
		hops, _ = stored.(uint32)
	}
	return hops
}

// Prove returns a hop that proves to a grid with the same secret that the platform itself makes a
// call on behalf of an object. The hop has what in place of the method. No running call has the id
// of such a hop, so a grid that has the object's class refuses it as stale.
func (x *Executor) Prove(ref object.Ref, what string) call.Hop {
	return x.proven(call.Hop{Ref: ref, Method: what, Call: noCall + x.cfg.NewID()})
}

// noCall is the prefix of the ids in hops of Prove, which belong to no running call. The id of a
// real call never begins with it.
const noCall = "*"

// ByPlatform reports whether a proven hop was made by Prove, which means that no method is running
// that the call could re-enter.
func ByPlatform(hop call.Hop) bool { return strings.HasPrefix(hop.Call, noCall) }

// proven returns the hop with its proof.
func (x *Executor) proven(hop call.Hop) call.Hop {
	hop.Proof = x.key.proof(&hop)
	return hop
}

// proof returns the proof of a hop, which only the function that runs the call receives; functions
// further down the chain see the rest of the hop without it. The proof is a keyed hash of the whole
// hop, so that it is not valid for another class, object or method, or for longer. It is truncated
// to half its length to prevent length extension attacks. Each text is preceded by its length, so
// that no two hops have the same input.
func (k *Key) proof(hop *call.Hop) string {
	text := make([]byte, 0, len(k)+256)
	text = append(text, k[:]...)
	text = binary.BigEndian.AppendUint32(text, hop.Ref.Partition)
	for _, part := range [...]string{hop.Ref.Class, hop.Ref.ID, hop.Method, hop.Token()} {
		text = binary.BigEndian.AppendUint64(text, uint64(len(part)))
		text = append(text, part...)
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:len(sum)/2])
}
