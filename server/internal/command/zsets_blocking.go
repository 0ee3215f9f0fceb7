package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// Once served, each blocking command acts and replicates as its non-blocking equivalent.

func blockingZsetRows() []*Row {
	return []*Row{
		{
			Name: "bzpopmin", Arity: -3, Flags: Write | Blocking | Fast, FirstKey: 1, LastKey: -2, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "5.0.0", Complexity: "O(log(N)) for N members",
			Summary: "Pops the lowest-scoring member of the first non-empty sorted set. Blocks while all are empty.",
			Specs:   PopSpecs, Params: PopParams, History: FloatTimeoutHistory,
			Fanout: Fanout{Strategy: PopFirst},
			Block:  Block{TimeoutAt: LastArg, NonBlocking: "ZPOPMIN"}, Fn: func(c *Ctx) { popZset(c, false) },
		},
		{
			Name: "bzpopmax", Arity: -3, Flags: Write | Blocking | Fast, FirstKey: 1, LastKey: -2, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "5.0.0", Complexity: "O(log(N)) for N members",
			Summary: "Pops the highest-scoring member of the first non-empty sorted set. Blocks while all are empty.",
			Specs:   PopSpecs, Params: PopParams, History: FloatTimeoutHistory,
			Fanout: Fanout{Strategy: PopFirst},
			Block:  Block{TimeoutAt: LastArg, NonBlocking: "ZPOPMAX"}, Fn: func(c *Ctx) { popZset(c, true) },
		},
		{
			Name: "bzmpop", Arity: -5, Flags: Write | Blocking | MovableKeys, Keys: KeysAfterCount(2), ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "7.0.0",
			Complexity: "O(K)+O(M*log(N)) for K keys, popping M of N members",
			Summary:    "Pops the lowest- or highest-scoring members of the first non-empty sorted set. Blocks while all are empty.",
			Specs:      MpopSpecs, Params: MpopParams(OneOf("where", TokenParam("min", "MIN"), TokenParam("max", "MAX"))),
			Fanout: Fanout{Strategy: PopFirst},
			Block:  Block{TimeoutAt: FirstArg, NonBlocking: "ZMPOP"}, Fn: zsetBzmpop,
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
func popZset(c *Ctx, highest bool) {
	r, it, ok := KeyThenTimeout(c, store.TypeZset)
	if !ok || rejectScoresEnd(c, it, highest, 1) {
		return
	}
	c.Out.Array(3)
	c.Out.Bulk(r.Key())
	popScores(c, r, it, highest, 1, replyScored)
}

func zsetBzmpop(c *Ctx) {
	keys, fromMax, count, ok := MpopArgs(c, 2, "max", "min")
	if !ok {
		return
	}
	millis, ok := TimeoutArg(c, 1)
	if !ok {
		return
	}
	r, it, ok := FirstKeyOrBlock(c, 3, 3+keys, store.TypeZset, millis)
	if !ok {
		return
	}
	mpopFrom(c, r, it, fromMax, count)
}
