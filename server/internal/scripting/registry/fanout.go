package registry

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/ring"
)

// Changes that a cluster client sends to every primary.
//
// In a Redis Cluster each node has its own libraries, so FUNCTION LOAD, DELETE and RESTORE succeed once at each node.
// Here the first of these commands changes the whole cluster, and the others would fail with "already exists" or "not
// found". So the home remembers through which shard ports a change has come. It accepts the same change once through
// each of the other nodes. A second time through one node it fails, as in Redis.

// maxFanOuts is how many changes the home remembers at least, and half of how many it does at most.
const maxFanOuts = 1024

// fanOuts has, for each recent change, the nodes at whose shard ports it has succeeded.
type fanOuts struct {
	recent, older map[changeSum][]ring.NodeID
}

type changeSum [sha256.Size]byte

// sum identifies what a change does, whichever node it comes from.
func (c *Change) sum() changeSum {
	text := fmt.Appendf(nil, "%q %t %t %t", c.Remove, c.Flush, c.Replace, c.Load)
	for _, source := range c.Add {
		text = fmt.Appendf(text, " %x", sha256.Sum256(source))
	}
	return sha256.Sum256(text)
}

func (f *fanOuts) get(sum changeSum) []ring.NodeID {
	if nodes, ok := f.recent[sum]; ok {
		return nodes
	}
	return f.older[sum]
}

func (f *fanOuts) put(sum changeSum, nodes []ring.NodeID) {
	if f.recent == nil || len(f.recent) >= maxFanOuts {
		f.older, f.recent = f.recent, map[changeSum][]ring.NodeID{}
	}
	f.recent[sum] = nodes
}

// ChangeAtShard is [Registry.Change] for a client of this node's shard port.
func (n *Registry) ChangeAtShard(c *Change) error {
	c.Shard = n.opt.Self
	return n.Change(c)
}

// commitFanOut is commit, but also accepts a change that has already been made through the shard port of another
// node. The caller holds n.order.
func (n *Registry) commitFanOut(ctx context.Context, term uint64, c *Change) (*Functions, error) {
	next, err := n.commit(ctx, term, c)
	if c.Shard == "" {
		return next, err
	}
	sum := c.sum()
	var done []ring.NodeID
	if err != nil {
		done = n.order.fanOuts.get(sum)
		if len(done) == 0 || len(done) >= ring.MaxNodes || slices.Contains(done, c.Shard) {
			return nil, err
		}
		repeat := *c
		repeat.Again = true
		next, err = n.commit(ctx, term, &repeat)
	}
	if next != nil {
		n.order.fanOuts.put(sum, append(done, c.Shard))
	}
	return next, err
}
