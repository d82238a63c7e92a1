package remote

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/hpcclab/oaas-go/broker/zenoh"
)

// The key space, which is separate from that of OaaS-RS (oprc/…):
//
//	oaas/grid/<class>/<partition>   queries about the class; declared as oaas/grid/<class>/*, complete
//	oaas/copy/<class>               queries to members that keep a copy of the class, complete
//	oaas/changes/<class>            changes, for watchers
//	oaas/activity/<id>              what happens at a node, for people who watch; queries about the past
//	oaas/node/<id>                  queries to a node about its classes
//	oaas/node/<id>/cancel           numbers of requests whose callers have given up
//	oaas/alive/<id>/<generation>    token of a node; the generation increases when its classes change
//	oaas/class/<class>              token of a class that exists, even if no node serves it (package keys)
const (
	gridSpace     = "oaas/grid/"
	copySpace     = "oaas/copy/"
	changesSpace  = "oaas/changes/"
	activitySpace = "oaas/activity/"
	nodeSpace     = "oaas/node/"
	aliveSpace    = "oaas/alive/"
)

// chunk returns an error if a class name cannot be part of a Zenoh key.
func chunk(class string) error {
	if class == "" || strings.ContainsAny(class, "*$?#/") || class[0] == '@' {
		return fmt.Errorf("class name %q cannot be part of a Zenoh key: it contains one of * $ ? # / or begins with @", class)
	}
	return nil
}

func partitionKey(class string, partition uint32) (zenoh.KeyExpr, error) {
	return zenoh.NewKeyExpr(gridSpace + class + "/" + strconv.FormatUint(uint64(partition), 10))
}

func classKey(class string) (zenoh.KeyExpr, error) { return zenoh.NewKeyExpr(gridSpace + class + "/*") }

func changesKey(class string) (zenoh.KeyExpr, error) { return zenoh.NewKeyExpr(changesSpace + class) }

func activityKey(node string) (zenoh.KeyExpr, error) { return zenoh.NewKeyExpr(activitySpace + node) }

func copyKey(class string) (zenoh.KeyExpr, error) { return zenoh.NewKeyExpr(copySpace + class) }

func nodeKey(node string) (zenoh.KeyExpr, error) { return zenoh.NewKeyExpr(nodeSpace + node) }

func cancelKey(node string) (zenoh.KeyExpr, error) {
	return zenoh.NewKeyExpr(nodeSpace + node + "/cancel")
}

func tokenKey(node string, generation uint64) (zenoh.KeyExpr, error) {
	return zenoh.NewKeyExpr(aliveSpace + node + "/" + strconv.FormatUint(generation, 10))
}

// parseToken returns the node and the generation in the key of a token.
func parseToken(key zenoh.KeyExpr) (node string, generation uint64, ok bool) {
	rest, found := strings.CutPrefix(key.String(), aliveSpace)
	node, number, more := strings.Cut(rest, "/")
	generation, err := strconv.ParseUint(number, 10, 64)
	return node, generation, found && more && err == nil
}
