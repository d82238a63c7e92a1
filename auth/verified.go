package auth

import (
	"sync"
	"time"
)

const (
	// maxVerified is the maximum number of tokens of other issuers that are kept.
	maxVerified = 10_000
	// verifiedTime is the time after which a signature is checked again, as the issuer may have
	// withdrawn its key.
	verifiedTime = 10 * time.Minute
)

// verified keeps the callers with tokens that another issuer has signed, or with certificates, by the
// hashes of these: to check a signature takes longer than all the rest.
type verified struct {
	mu      sync.RWMutex
	callers map[[32]byte]judged
}

// judged is a caller with the rights that it has by a document, which the number stands for.
type judged struct {
	by     uint64
	caller *Caller
	until  time.Time // when the signature has to be checked again
}

// get returns the caller with a token, with the rights of the current document, or nil.
func (v *verified) get(s *state, key [32]byte, now time.Time) *Caller {
	v.mu.RLock()
	known := v.callers[key]
	v.mu.RUnlock()
	switch {
	case !now.Before(known.until):
		return nil
	case known.by == s.number:
		return known.caller
	case known.caller.source != nil && !s.has(known.caller.source):
		return nil
	}
	again := *known.caller
	return v.put(s, key, &again, known.until)
}

// put grants a caller its rights, and keeps it for a time.
func (v *verified) put(s *state, key [32]byte, c *Caller, until time.Time) *Caller {
	c.grants = nil
	c = s.granted(c)
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.callers == nil {
		v.callers = map[[32]byte]judged{}
	}
	if _, there := v.callers[key]; !there && len(v.callers) >= maxVerified {
		for any := range v.callers {
			delete(v.callers, any)
			break
		}
	}
	v.callers[key] = judged{s.number, c, until}
	return c
}
