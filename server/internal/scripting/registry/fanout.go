package registry

import (
	"crypto/sha256"
	"fmt"

	"github.com/ringcache/ringcache/server/internal/scripting/engine"
)

// Changes that a cluster client sends to every primary.
//
// In Redis Cluster each node has its own libraries, so FUNCTION LOAD, DELETE and RESTORE succeed once per node. Here
// the first command changes the whole cluster, and the rest would fail with "already exists" or "not found". So the
// same change is accepted once through each node's shard port. A repeat on one node fails, as in Redis.

// fanOuts records at which shard ports recent changes have succeeded, oldest first. A record is a hash of the change
// followed by a hash of the node's ID. It is stored with the libraries.
type fanOuts string

const (
	maxFanOuts  = 2048 // records
	hashBytes   = 8
	recordBytes = 2 * hashBytes
)

func (c *Change) record() fanOuts {
	text := fmt.Appendf(nil, "%q %t", c.Remove, c.Load)
	for _, source := range c.Add {
		text = fmt.Appendf(text, " %x", sha256.Sum256(source))
	}
	change, node := sha256.Sum256(text), sha256.Sum256([]byte(c.Shard))
	return fanOuts(change[:hashBytes]) + fanOuts(node[:hashBytes])
}

// without drops the records that begin with prefix.
func (f fanOuts) without(prefix fanOuts) fanOuts {
	var kept []byte
	for ; len(f) >= recordBytes; f = f[recordBytes:] {
		if f[:len(prefix)] != prefix {
			kept = append(kept, f[:recordBytes]...)
		}
	}
	return fanOuts(kept)
}

func (f fanOuts) has(prefix fanOuts) bool { return f.without(prefix) != f }

func (f fanOuts) with(record fanOuts) fanOuts {
	return f[max(0, len(f)-(maxFanOuts-1)*recordBytes):] + record
}

// ChangeAtShard is [Registry.Change] for a client of this node's shard port.
func (reg *Registry) ChangeAtShard(c *Change) error {
	c.Shard = reg.opt.Self
	return reg.Change(c)
}

// applyFanOut is like apply, but also accepts a change already made through another node's shard port.
func (f *Functions) applyFanOut(c *Change, added []*engine.Library) (*Functions, error) {
	next, err := f.apply(c, added)
	records := f.fanOuts
	if c.Shard != "" && !c.Flush && !c.Replace { // those two can be repeated anyway
		record := c.record()
		if change := record[:hashBytes]; err == nil {
			records = records.without(change)
		} else if records.has(change) && !records.has(record) {
			repeat := *c
			repeat.Retry = true
			next, err = f.apply(&repeat, added)
		}
		records = records.with(record)
	}
	if err != nil {
		return nil, err
	}
	next.fanOuts = records
	return next, nil
}
