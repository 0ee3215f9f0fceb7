package zset

import (
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// storeScored overwrites the key with members, or deletes it if there are none, and replies with their number.
func storeScored(c *command.Ctx, r store.Ref, members []store.Scored) {
	if command.RejectResult(c, scoredBytes(members)) {
		return
	}
	it := c.LookupWrite(r)
	command.NotifyStore(c, c.Row, r, it, len(members) == 0)
	if len(members) > 0 {
		command.EmitValue(c, r, c.KS.StoreScored(r, it, members, false, 0, c.Now))
	} else if it.Exists() {
		c.Del(r, it)
	}
	c.Out.Int(int64(len(members)))
}

// StorePrepared stores the sorted set that a worker has prepared, and reports whether there was one.
func StorePrepared(c *command.Ctx, r store.Ref) bool {
	switch v := command.PreparedValue(c).(type) {
	case *command.BuiltValue:
		command.StoreBuilt(c, r, v)
	case []store.Scored:
		storeScored(c, r, v)
	default:
		return false
	}
	return true
}

// prepareScored offloads building a sorted set. members must not point into the keyspace.
func prepareScored(c *command.Ctx, slot uint16, members []store.Scored) {
	command.OffloadWrite(c, func(c *command.Ctx) any { return Build(c, slot, members) })
}

// isLargeZset reports whether n members are enough to build incrementally, which implies the large encoding.
func isLargeZset(c *command.Ctx, n int) bool {
	return n > max(command.OffloadThreshold, c.KS.Thresholds().ZsetEntries)
}

// buildScored builds a sorted set from already sorted members.
func buildScored(c *command.Ctx, slot uint16, members []store.Scored) *command.BuiltValue {
	return command.BuildValue(c, slot, store.TypeZset, len(members), func(i int) int { return command.MemberCost(len(members[i].Member)) },
		func(to *store.Builder, i int) { to.AddScored(members[i]) })
}

// Build sorts members and returns a *BuiltValue, or nil if the shard is full. A small set is built only when it is
// stored, so the sorted members are returned instead. So are those of a set that does not fit, which is then refused.
func Build(c *command.Ctx, slot uint16, members []store.Scored) any {
	store.SortScored(members)
	if !isLargeZset(c, len(members)) || c.ExceedsResult(scoredBytes(members)) {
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
		b.SetEncoded(p)
	}
	return b
}

// ScoredBytes estimates the memory of a sorted set of n members whose names have that many bytes together.
func ScoredBytes(n, nameBytes int) int {
	const memberBytes = 32
	return n*memberBytes + nameBytes
}

func scoredBytes(members []store.Scored) int {
	names := 0
	for i := range members {
		names += len(members[i].Member)
	}
	return ScoredBytes(len(members), names)
}
