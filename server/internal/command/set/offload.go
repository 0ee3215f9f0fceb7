package set

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/algebra"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// offloadSetStore stores a worker's result, or offloads the operation. It returns false if the caller must work inline.
func offloadSetStore(c *command.Ctx, op algebra.Op, sets []store.Members) bool {
	switch v := command.PreparedValue(c).(type) {
	case *command.BuiltValue:
		command.StoreBuilt(c, c.Ref(1), v)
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
	o.OffloadStore(c, 2, func(c *command.Ctx) any { return buildSet(c, slot, o.Result()) })
	return true
}

// setsOperation converts an operation on sets to one on sorted sets. It returns nil if the sets are small.
func setsOperation(op algebra.Op, sets []store.Members) *algebra.Operation {
	elements := 0
	for i := range sets {
		elements += sets[i].Len()
	}
	if elements < command.OffloadThreshold {
		return nil
	}
	o := &algebra.Operation{Op: op, Sources: make([]algebra.Source, len(sets))}
	for i := range sets {
		o.Sources[i] = algebra.Source{IsSet: true, Set: sets[i], Weight: 1}
	}
	return o
}

// offloadSetOperation tries to offload an operation on the sets whose keys start at argument first.
func offloadSetOperation(c *command.Ctx, op algebra.Op, sets []store.Members, first int, limit int64) bool {
	o := setsOperation(op, sets)
	if o == nil {
		return false
	}
	if o.Limit = limit; !o.CopyForOffload(c, first) {
		return false
	}
	c.Offload(func(c *command.Ctx) {
		if op == algebra.Card {
			c.Out.Int(o.Count())
			return
		}
		replyMembers(c, o)
	})
	return true
}

func replyMembers(c *command.Ctx, o *algebra.Operation) {
	members := o.Result()
	c.Out.Set(len(members))
	for i := range members {
		c.Out.Bulk(members[i].Member)
	}
}

func isLargeSet(c *command.Ctx, n int) bool {
	t := c.KS.Thresholds()
	return n > max(command.OffloadThreshold, t.SetEntries, t.SetIntset)
}

// buildMembers builds a set from n distinct members.
func buildMembers(c *command.Ctx, slot uint16, n int, member func(i int) []byte) *command.BuiltValue {
	return command.BuildValue(c, slot, store.TypeSet, n, func(i int) int { return command.MemberCost(len(member(i))) },
		func(to *store.Builder, i int) { to.AddMember(member(i)) })
}

// buildSet builds a set on a worker, ignoring the scores. It returns a *BuiltValue, or nil if the shard is full. A
// small set is built only when it is stored, so the members are returned instead.
func buildSet(c *command.Ctx, slot uint16, members []store.Scored) any {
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
