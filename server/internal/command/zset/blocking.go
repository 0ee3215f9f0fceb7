package zset

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Once served, each blocking command acts and replicates as its non-blocking equivalent.

func blockingRows() []*command.Row {
	return []*command.Row{
		{
			Name: "bzpopmin", Arity: -3, Flags: command.Write | command.Blocking | command.Fast, FirstKey: 1, LastKey: -2, KeyStep: 1,
			ACL:   []string{"sortedset"},
			Group: "sorted-set", Since: "5.0.0", Complexity: "O(log(N)) for N members",
			Summary: "Pops the lowest-scoring member of the first non-empty sorted set. Blocks while all are empty.",
			Specs:   command.PopSpecs, Params: command.PopParams, History: command.FloatTimeoutHistory,
			Fanout: command.Fanout{Strategy: command.PopFirst},
			Block:  command.Block{TimeoutAt: command.LastArg, NonBlocking: "ZPOPMIN"}, Fn: func(c *command.Ctx) { popZset(c, false) },
		},
		{
			Name: "bzpopmax", Arity: -3, Flags: command.Write | command.Blocking | command.Fast, FirstKey: 1, LastKey: -2, KeyStep: 1,
			ACL:   []string{"sortedset"},
			Group: "sorted-set", Since: "5.0.0", Complexity: "O(log(N)) for N members",
			Summary: "Pops the highest-scoring member of the first non-empty sorted set. Blocks while all are empty.",
			Specs:   command.PopSpecs, Params: command.PopParams, History: command.FloatTimeoutHistory,
			Fanout: command.Fanout{Strategy: command.PopFirst},
			Block:  command.Block{TimeoutAt: command.LastArg, NonBlocking: "ZPOPMAX"}, Fn: func(c *command.Ctx) { popZset(c, true) },
		},
		{
			Name: "bzmpop", Arity: -5, Flags: command.Write | command.Blocking | command.MovableKeys, Keys: command.KeysAfterCount(2),
			ACL: []string{"sortedset"}, Group: "sorted-set", Since: "7.0.0",
			Complexity: "O(K)+O(M*log(N)) for K keys, popping M of N members",
			Summary:    "Pops the lowest- or highest-scoring members of the first non-empty sorted set. Blocks while all are empty.",
			Specs:      command.MpopSpecs,
			Params:     command.MpopParams(command.OneOf("where", command.TokenParam("min", "MIN"), command.TokenParam("max", "MAX"))),
			Fanout:     command.Fanout{Strategy: command.PopFirst},
			Block:      command.Block{TimeoutAt: command.FirstArg, NonBlocking: "ZMPOP"}, Fn: bzmpop,
		},
	}
}

func zsetPopName(highest bool) []byte {
	if highest {
		return zpopmaxName
	}
	return zpopminName
}

var (
	zpopminName = []byte("ZPOPMIN")
	zpopmaxName = []byte("ZPOPMAX")
)

// popZset implements BZPOPMIN and BZPOPMAX.
func popZset(c *command.Ctx, highest bool) {
	r, it, ok := command.KeyThenTimeout(c, store.TypeZset)
	if !ok || rejectScoresEnd(c, it, highest, 1) {
		return
	}
	c.Out.Array(3)
	c.Out.Bulk(r.Key())
	popScores(c, r, it, highest, 1, replyScored)
}

func bzmpop(c *command.Ctx) {
	keys, fromMax, count, ok := command.MpopArgs(c, 2, "max", "min")
	if !ok {
		return
	}
	millis, ok := command.TimeoutArg(c, 1)
	if !ok {
		return
	}
	r, it, ok := command.FirstKeyOrBlock(c, 3, 3+keys, store.TypeZset, millis)
	if !ok {
		return
	}
	mpopFrom(c, r, it, fromMax, count)
}
