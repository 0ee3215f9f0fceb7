package command

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// offloadSetStore stores a worker's result, or offloads the operation. It returns false if the caller must work inline.
func offloadSetStore(c *Ctx, op setOperation, sets []store.Members) bool {
	switch v := PreparedValue(c).(type) {
	case *BuiltValue:
		StoreBuilt(c, c.Ref(1), v)
		return true
	case []store.Scored:
		b := newResultSet(c, store.EncIntset)
		for i := range v {
			b.Add(store.Element{Str: v[i].Member})
		}
		b.ToInts()
		storeSet(c, &b)
		return true
	}
	o := setsOperation(op, sets)
	if o == nil || !o.TryOffloadStore(c, 2) {
		return false
	}
	slot := c.SlotOf(c.Args[1])
	o.offloadStore(c, 2, func(c *Ctx) any { return buildSet(c, slot, o.result()) })
	return true
}

// setsOperation converts an operation on sets to one on sorted sets. It returns nil if the sets are small.
func setsOperation(op setOperation, sets []store.Members) *operation {
	elements := 0
	for i := range sets {
		elements += sets[i].Len()
	}
	if elements < OffloadThreshold {
		return nil
	}
	o := &operation{op: op, sources: make([]source, len(sets))}
	for i := range sets {
		o.sources[i] = source{isSet: true, set: sets[i], weight: 1}
	}
	return o
}

// offloadSetOperation tries to offload an operation on the sets whose keys start at argument first.
func offloadSetOperation(c *Ctx, op setOperation, sets []store.Members, first int, limit int64) bool {
	o := setsOperation(op, sets)
	if o == nil {
		return false
	}
	if o.limit = limit; !o.copyForOffload(c, first) {
		return false
	}
	c.Offload(func(c *Ctx) {
		if op == opCard {
			c.Out.Int(o.count())
			return
		}
		replyMembers(c, o)
	})
	return true
}

func replyMembers(c *Ctx, o *operation) {
	members := o.result()
	c.Out.Set(len(members))
	for i := range members {
		c.Out.Bulk(members[i].Member)
	}
}

func isLargeSet(c *Ctx, n int) bool {
	t := c.KS.Thresholds()
	return n > max(OffloadThreshold, t.SetEntries, t.SetIntset)
}

// buildMembers builds a set from n distinct members.
func buildMembers(c *Ctx, slot uint16, n int, member func(i int) []byte) *BuiltValue {
	return BuildValue(c, slot, store.TypeSet, n, func(i int) int { return MemberCost(len(member(i))) },
		func(to *store.Builder, i int) { to.AddMember(member(i)) })
}

// buildSet builds a set on a worker, ignoring the scores. It returns a *BuiltValue, or nil if the shard is full. A
// small set is built only when it is stored, so the members are returned instead.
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
		b.SetEncoded(p)
	}
	return b
}
