package command

import (
	"strconv"
	"testing"
)

// fullNode has no memory for replies beyond the minimum.
type fullNode struct {
	limitNode
	replies ReplyMemory
}

func (n *fullNode) ReplyMemory() *ReplyMemory { return &n.replies }
func (*fullNode) Headroom() int64             { return 0 }
func (*fullNode) Keeps(int64) bool            { return false }
func (*fullNode) CollectFor(int64)            {}

// TestSearchResultsMustFit: a geospatial search needs memory for each member that it finds, unless COUNT excludes it.
func TestSearchResultsMustFit(t *testing.T) {
	cl, node := newCluster(1), new(fullNode)
	args := []string{"GEOADD", "k", "1", "1", "nearest"}
	for i := range 90_000 {
		args = append(args, "1.001", "1", "m"+strconv.Itoa(i))
	}
	cl.runArgs(args...)
	node.replies.Ledger, cl.nodes[0].Node = node, node
	wantReply(t, cl, "GEOSEARCH k FROMLONLAT 1 1 BYRADIUS 1 km", "-"+ErrNoMemoryForReply)
	if got := cl.runArgs("GEORADIUS", "k", "1", "1", "1", "km", "COUNT", "1"); got != "*1\r\n$7\r\nnearest\r\n" {
		t.Errorf("with COUNT: %.80q", got)
	}
}
