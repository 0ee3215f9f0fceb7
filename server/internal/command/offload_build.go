package command

import (
	"strconv"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// builtValue is a large collection that a worker has built incrementally, and that no key holds yet.
type builtValue struct {
	slot    uint16
	members int
	payload []byte // RESTORE payload for replicas; nil without an effect sink
	builder *store.Builder
}

// buildStep is how many bytes are built per latch acquisition, which takes a few hundred microseconds.
const buildStep = 32 << 10

// buildResult builds a collection from n items for slot, taking the latch for one batch at a time. need bounds the
// bytes of item i. The result is nil if the shard is full.
func buildResult(c *Ctx, slot uint16, t store.Type, n int, need func(i int) int, add func(to *store.Builder, i int)) *builtValue {
	b, shard := &builtValue{slot: slot, members: n}, c.KS.SetOf(slot)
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

// memberCost bounds the block memory of a member of the given length, including a score and an index entry.
func memberCost(bytes int) int { return 2 * store.BlocksFor(bytes+16) }

// StorePrepared stores the sorted set that a worker has prepared, and reports whether there was one.
func StorePrepared(c *Ctx, r store.Ref) bool {
	switch v := PreparedValue(c).(type) {
	case *builtValue:
		storeBuilt(c, r, v)
	case []store.Scored:
		storeScored(c, r, v)
	default:
		return false
	}
	return true
}

// prepareScored offloads building a sorted set. members must not point into the keyspace.
func prepareScored(c *Ctx, slot uint16, members []store.Scored) {
	OffloadWrite(c, func(c *Ctx) any { return BuildZset(c, slot, members) })
}

// isLargeZset reports whether n members are enough to build incrementally, which implies the large encoding.
func isLargeZset(c *Ctx, n int) bool { return n > max(OffloadThreshold, c.KS.Thresholds().ZsetEntries) }

func isLargeSet(c *Ctx, n int) bool {
	t := c.KS.Thresholds()
	return n > max(OffloadThreshold, t.SetEntries, t.SetIntset)
}

// buildScored builds a sorted set from already sorted members.
func buildScored(c *Ctx, slot uint16, members []store.Scored) *builtValue {
	return buildResult(c, slot, store.TypeZset, len(members), func(i int) int { return memberCost(len(members[i].Member)) },
		func(to *store.Builder, i int) { to.AddScored(members[i]) })
}

// buildMembers builds a set from n distinct members.
func buildMembers(c *Ctx, slot uint16, n int, member func(i int) []byte) *builtValue {
	return buildResult(c, slot, store.TypeSet, n, func(i int) int { return memberCost(len(member(i))) },
		func(to *store.Builder, i int) { to.AddMember(member(i)) })
}

// BuildZset sorts members and returns a *builtValue, or nil if the shard is full. A small set is built only when it is
// stored, so the sorted members are returned instead. So are those of a set that does not fit, which is then refused.
func BuildZset(c *Ctx, slot uint16, members []store.Scored) any {
	store.SortScored(members)
	if !isLargeZset(c, len(members)) || c.exceedsResult(scoredBytes(members)) {
		return members
	}
	b := buildScored(c, slot, members)
	if b == nil {
		return nil
	}
	if c.KS.HasSink() {
		size := 0
		for i := range members {
			size += len(members[i].Member) + 16
		}
		p := rdb.AppendLength(rdb.AppendType(longcopy.Alloc(size), rdb.TypeZset2), uint64(len(members)))
		for i := len(members) - 1; i >= 0; i-- { // same order as appendLargeZset
			p = rdb.AppendFloat64(rdb.AppendString(p, members[i].Member), members[i].Score)
		}
		b.payload = rdb.AppendFooter(p, 0)
	}
	return b
}

// buildSet is like BuildZset for a set. It ignores the scores.
func buildSet(c *Ctx, slot uint16, members []store.Scored) any {
	if !isLargeSet(c, len(members)) {
		return members
	}
	b := buildMembers(c, slot, len(members), func(i int) []byte { return members[i].Member })
	if b == nil {
		return nil
	}
	if c.KS.HasSink() {
		size := 0
		for i := range members {
			size += len(members[i].Member) + 8
		}
		p := rdb.AppendLength(rdb.AppendType(longcopy.Alloc(size), rdb.TypeSet), uint64(len(members)))
		for i := range members {
			p = rdb.AppendString(p, members[i].Member)
		}
		b.payload = rdb.AppendFooter(p, 0)
	}
	return b
}

// buildList is BuildZset for the elements of a list.
func buildList(c *Ctx, slot uint16, elems [][]byte) any {
	if len(elems) < OffloadThreshold || !c.KS.IsLargeList(len(elems), len(elems)) || c.exceedsResult(listBytes(elems)) {
		return elems
	}
	b := buildResult(c, slot, store.TypeList, len(elems), func(i int) int { return store.BlocksFor(len(elems[i])) },
		func(to *store.Builder, i int) { to.Push(elems[i]) })
	if b == nil {
		return nil
	}
	if c.KS.HasSink() {
		var runs restoredList
		for _, e := range elems {
			runs = runs.add(e)
		}
		p := beginList(longcopy.Alloc(runs.bytes()), len(runs))
		for _, run := range runs {
			p = appendListNode(p, run)
		}
		b.payload = rdb.AppendFooter(p, 0)
	}
	return b
}

func discardResult(c *Ctx, b *builtValue) {
	c.KS.LockSlot(b.slot)
	defer c.KS.UnlockSlot(b.slot)
	b.builder.Discard()
}

// create implements [restored]. The key may already exist.
func (b *builtValue) create(c *Ctx, r store.Ref, it store.Item, at int64) store.Item {
	c.Prepared.value = nil // the keyspace owns the value now
	return b.builder.Store(r, it, at, c.Now)
}

// storeBuilt overwrites the key with b, and replies with the number of members.
func storeBuilt(c *Ctx, r store.Ref, b *builtValue) {
	NotifyStore(c, c.Row, r, c.KS.Lookup(r, c.Now, c.overdueMode()), false)
	putBuilt(c, r, b, 0)
	c.Out.Int(int64(b.members))
}

// putBuilt stores and replicates b with the expiry at (Unix milliseconds, 0 for none).
func putBuilt(c *Ctx, r store.Ref, b *builtValue, at int64) {
	b.create(c, r, c.LookupWrite(r), at)
	emitRestore(c, r, strconv.AppendInt(c.eff.num[:0], at, 10), b.payload, true)
}

// Discard ends p's key watches, and frees its value unless it was stored. The caller must hold no latch.
func (c *Ctx) Discard(p *Prepared) {
	p.versions.release(c.KS)
	if b, ok := p.value.(*builtValue); ok {
		p.value = nil
		discardResult(c, b)
	}
}
