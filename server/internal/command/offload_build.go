package command

import (
	"strconv"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// BuiltValue is a large collection that a worker has built incrementally, and that no key holds yet.
type BuiltValue struct {
	slot    uint16
	members int
	payload []byte // RESTORE payload for replicas; nil without an effect sink
	builder *store.Builder
}

// buildStep is how many bytes are built per latch acquisition, which takes a few hundred microseconds.
const buildStep = 32 << 10

// BuildValue builds a collection from n items for slot, taking the latch for one batch at a time. need bounds the
// bytes of item i. The result is nil if the shard is full.
func BuildValue(c *Ctx, slot uint16, t store.Type, n int, need func(i int) int, add func(to *store.Builder, i int)) *BuiltValue {
	b, shard := &BuiltValue{slot: slot, members: n}, c.KS.SetOf(slot)
	step := func(bytes int, do func()) bool {
		c.KS.LockSlot(slot)
		defer c.KS.UnlockSlot(slot)
		fits := c.KS.HasCapacity(shard, bytes)
		if fits {
			do()
		} else if b.builder != nil {
			b.builder.Discard()
		}
		return fits
	}
	const indexEntryBytes = 16 // upper bound per member
	ok := step(n*indexEntryBytes, func() { b.builder = c.KS.Build(slot, t, n) })
	for ok && b.builder.NextIndexBytes() > 0 {
		ok = step(b.builder.NextIndexBytes(), b.builder.GrowIndex)
	}
	for i := 0; ok && i < n; {
		end, bytes := i, 0
		for ; end < n && bytes < buildStep; end++ {
			bytes += need(end)
		}
		ok = step(bytes, func() {
			for ; i < end; i++ {
				add(b.builder, i)
			}
		})
	}
	if !ok {
		return nil
	}
	return b
}

// MemberCost bounds the block memory of a member of the given length, including a score and an index entry.
func MemberCost(bytes int) int { return 2 * store.BlocksFor(bytes+16) }

func discardResult(c *Ctx, b *BuiltValue) {
	c.KS.LockSlot(b.slot)
	defer c.KS.UnlockSlot(b.slot)
	b.builder.Discard()
}

// Len returns the number of items from which the value was built.
func (b *BuiltValue) Len() int { return b.members }

// SetEncoded gives the value its RDB type code and contents, for replicas. The result of a command needs them if
// c.KS.HasSink().
func (b *BuiltValue) SetEncoded(value []byte) { b.payload = rdb.AppendFooter(value, 0) }

// Create implements [Restored]. The key may already exist.
func (b *BuiltValue) Create(c *Ctx, r store.Ref, it store.Item, at int64, _ bool) store.Item {
	c.Prepared.value = nil // the keyspace owns the value now
	return b.builder.Store(r, it, at, c.Now)
}

// BlockBytes implements [Restored]. The value is allocated already.
func (b *BuiltValue) BlockBytes() int { return 0 }

// StoreBuilt overwrites the key with b, and replies with the number of members.
func StoreBuilt(c *Ctx, r store.Ref, b *BuiltValue) {
	NotifyStore(c, c.Row, r, c.KS.Lookup(r, c.Now, c.overdueMode()), false)
	PutBuilt(c, r, b, 0)
	c.Out.Int(int64(b.members))
}

// PutBuilt stores and replicates b with the expiry at (Unix milliseconds, 0 for none).
func PutBuilt(c *Ctx, r store.Ref, b *BuiltValue, at int64) {
	b.Create(c, r, c.LookupWrite(r), at, true)
	emitRestore(c, r, strconv.AppendInt(c.eff.num[:0], at, 10), b.payload, true)
}

// Discard ends p's key watches, and frees its value unless it was stored. The caller must hold no latch.
func (c *Ctx) Discard(p *Prepared) {
	p.versions.release(c.KS)
	if b, ok := p.value.(*BuiltValue); ok {
		p.value = nil
		discardResult(c, b)
	}
}
