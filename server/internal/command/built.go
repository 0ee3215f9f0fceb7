package command

import (
	"strconv"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// built is a large collection that a worker has made for a key, some members under each hold of the lock, and the effect
// that sends it to replicas.
type built struct {
	slot    uint16
	members int
	payload []byte // of RESTORE; nil where nobody wants to know
	made    *store.Builder
}

// buildStep is how many bytes of blocks are filled under one hold of the lock: some hundred microseconds.
const buildStep = 32 << 10

// buildResult makes a collection of a type for a key of slot. It adds n parts, some under each hold of the lock. need is the most that a part takes, in bytes of
// blocks. The result is nil if the shard has no room.
func buildResult(c *Ctx, slot uint16, t store.Type, n int, need func(i int) int, add func(to *store.Builder, i int)) *built {
	b, shard := &built{slot: slot, members: n}, c.KS.SetOf(slot)
	step := func(bytes int, do func()) bool {
		c.KS.LockSlot(slot)
		defer c.KS.UnlockSlot(slot)
		room := c.KS.Room(shard, bytes)
		if room {
			do()
		} else if b.made != nil {
			b.made.Discard()
		}
		return room
	}
	const place = 16 // bytes of a member in the index, at most
	ok := step(n*place, func() { b.made = c.KS.Build(slot, t, n) })
	for ok && b.made.IndexLacks() > 0 {
		ok = step(b.made.IndexLacks(), b.made.GrowIndex)
	}
	for i := 0; ok && i < n; {
		end, bytes := i, 0
		for ; end < n && bytes < buildStep; end++ {
			bytes += need(end)
		}
		ok = step(bytes, func() {
			for ; i < end; i++ {
				add(b.made, i)
			}
		})
	}
	if !ok {
		return nil
	}
	return b
}

// memberRoom is the most that a member of so many bytes takes in blocks: a score and a place in the order may come with it.
func memberRoom(bytes int) int { return 2 * store.BlocksFor(bytes+16) }

// storePrepared gives a key the sorted set that a worker has prepared, if there is one.
func storePrepared(c *Ctx, r store.Ref) bool {
	switch v := preparedValue(c).(type) {
	case *built:
		storeBuilt(c, r, v)
	case []store.Scored:
		storeScored(c, r, v)
	default:
		return false
	}
	return true
}

// prepareScored makes a worker prepare a sorted set from members that are not in the keyspace.
func prepareScored(c *Ctx, slot uint16, members []store.Scored) {
	prepareWrite(c, func(c *Ctx) any { return buildZset(c, slot, members) })
}

// manyScored reports whether a sorted set of so many members is made in steps. It has its large form in any case.
func manyScored(c *Ctx, n int) bool { return n > max(besideElements, c.KS.Thresholds().ZsetEntries) }

// manyInSet is manyScored for a set.
func manyInSet(c *Ctx, n int) bool {
	t := c.KS.Thresholds()
	return n > max(besideElements, t.SetEntries, t.SetIntset)
}

// buildScored is build for members that are in their order.
func buildScored(c *Ctx, slot uint16, members []store.Scored) *built {
	return buildResult(c, slot, store.TypeZset, len(members), func(i int) int { return memberRoom(len(members[i].Member)) },
		func(to *store.Builder, i int) { to.AddScored(members[i]) })
}

// buildMembers is build for the n members of a set, which are all different.
func buildMembers(c *Ctx, slot uint16, n int, member func(i int) []byte) *built {
	return buildResult(c, slot, store.TypeSet, n, func(i int) int { return memberRoom(len(member(i))) },
		func(to *store.Builder, i int) { to.AddMember(member(i)) })
}

// buildZset makes a sorted set of members in any order, for a key of slot. A small one is made only when it is stored, so
// the members are returned. It returns nil if there is no room.
func buildZset(c *Ctx, slot uint16, members []store.Scored) any {
	store.SortScored(members)
	if !manyScored(c, len(members)) {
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
		p := rdb.AppendLength(rdb.AppendType(longcopy.Room(size), rdbZset2), uint64(len(members)))
		for i := len(members) - 1; i >= 0; i-- { // as encodeZset
			p = rdb.AppendFloat64(rdb.AppendString(p, members[i].Member), members[i].Score)
		}
		b.payload = rdb.AppendFooter(p, 0)
	}
	return b
}

// buildSet is buildZset for a set, whatever the scores.
func buildSet(c *Ctx, slot uint16, members []store.Scored) any {
	if !manyInSet(c, len(members)) {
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
		p := rdb.AppendLength(rdb.AppendType(longcopy.Room(size), rdbSet), uint64(len(members)))
		for i := range members {
			p = rdb.AppendString(p, members[i].Member)
		}
		b.payload = rdb.AppendFooter(p, 0)
	}
	return b
}

// buildList is buildZset for the elements of a list.
func buildList(c *Ctx, slot uint16, elems [][]byte) any {
	if len(elems) < besideElements || !c.KS.IsLargeList(len(elems), len(elems)) {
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
		p := beginList(longcopy.Room(runs.bytes()), len(runs))
		for _, run := range runs {
			p = appendListNode(p, run)
		}
		b.payload = rdb.AppendFooter(p, 0)
	}
	return b
}

func discardResult(c *Ctx, b *built) {
	c.KS.LockSlot(b.slot)
	defer c.KS.UnlockSlot(b.slot)
	b.made.Discard()
}

// create is that of [restored]. The key may be there.
func (b *built) create(c *Ctx, r store.Ref, it store.Item, at int64) store.Item {
	c.Prepared.value = nil // it is the keyspace's
	return b.made.Store(r, it, at, c.Now)
}

// storeBuilt gives a key what has been made for it, whatever it holds, and replies how many members that has.
func storeBuilt(c *Ctx, r store.Ref, b *built) {
	notifyStore(c, c.Row, r, c.KS.Lookup(r, c.Now, 0), false)
	putBuilt(c, r, b, 0)
	c.Out.Int(int64(b.members))
}

// putBuilt is storeBuilt without the reply, and with an expiry (unix ms, 0 = none).
func putBuilt(c *Ctx, r store.Ref, b *built, at int64) {
	b.create(c, r, c.find(r), at)
	emitLong(c, r, strconv.AppendInt(c.eff.num[:0], at, 10), b.payload, true)
}

// Discard gives back what has been prepared and was not stored. Without locks, on any goroutine.
func (c *Ctx) Discard(p *Prepared) {
	p.since.end(c.KS)
	if b, ok := p.value.(*built); ok {
		p.value = nil
		discardResult(c, b)
	}
}
