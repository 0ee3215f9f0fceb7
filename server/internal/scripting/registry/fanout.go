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
// In Redis Cluster each node has its own libraries, so FUNCTION LOAD, DELETE and RESTORE succeed once per node. Here
// the first command changes the whole cluster, and the rest would fail with "already exists" or "not found". So the
// coordinator accepts the same change once through each node's shard port. A repeat on one node fails, as in Redis.

// maxFanOuts is the number of changes in each of the two generations of fanOuts.
const maxFanOuts = 1024

// fanOuts has, for each recent change, the nodes at whose shard ports it has succeeded.
type fanOuts struct {
	recent, older map[changeDigest][]ring.NodeID
}

type changeDigest [sha256.Size]byte

// digest identifies a change by its content, regardless of the node it comes from.
func (c *Change) digest() changeDigest {
	text := fmt.Appendf(nil, "%q %t %t %t", c.Remove, c.Flush, c.Replace, c.Load)
	for _, source := range c.Add {
		text = fmt.Appendf(text, " %x", sha256.Sum256(source))
	}
	return sha256.Sum256(text)
}

func (f *fanOuts) get(digest changeDigest) []ring.NodeID {
	if nodes, ok := f.recent[digest]; ok {
		return nodes
	}
	return f.older[digest]
}

func (f *fanOuts) put(digest changeDigest, nodes []ring.NodeID) {
	if f.recent == nil || len(f.recent) >= maxFanOuts {
		f.older, f.recent = f.recent, map[changeDigest][]ring.NodeID{}
	}
	f.recent[digest] = nodes
}

// ChangeAtShard is [Registry.Change] for a client of this node's shard port.
func (reg *Registry) ChangeAtShard(c *Change) error {
	c.Shard = reg.opt.Self
	return reg.Change(c)
}

// commitFanOut is like commit, but also accepts a change already made through another node's shard port. The caller
// must hold reg.changes.
func (reg *Registry) commitFanOut(ctx context.Context, term uint64, c *Change) (*Functions, error) {
	next, err := reg.commit(ctx, term, c)
	if c.Shard == "" {
		return next, err
	}
	digest := c.digest()
	var done []ring.NodeID
	if err != nil {
		done = reg.changes.fanOuts.get(digest)
		if len(done) == 0 || len(done) >= ring.MaxNodes || slices.Contains(done, c.Shard) {
			return nil, err
		}
		repeat := *c
		repeat.Retry = true
		next, err = reg.commit(ctx, term, &repeat)
	}
	if next != nil {
		reg.changes.fanOuts.put(digest, append(done, c.Shard))
	}
	return next, err
}
