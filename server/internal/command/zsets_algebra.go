package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// parseOperation parses from numkeys at argument i, or replies with an error. As in Redis, key errors come first.
func parseOperation(c *Ctx, op setOperation, i int, storing bool) (o operation, ok bool) {
	o.op = op
	n, ok := IntArg(c, i)
	if !ok {
		return o, false
	}
	if n < 1 {
		c.Out.Error("ERR at least 1 input key is needed for '" + c.Row.FullName() + "' command")
		return o, false
	}
	i++
	if n > int64(len(c.Args)-i) {
		c.Out.Error(resp.ErrSyntax)
		return o, false
	}
	o.sources = make([]source, n)
	for j := range o.sources {
		s := &o.sources[j]
		s.weight = 1
		it := c.LookupRead(c.Ref(i + j))
		if s.isSet = it.Exists() && it.Type() == store.TypeSet; s.isSet {
			s.set = store.MembersOf(it)
			continue
		}
		if RejectWrongType(c, it, store.TypeZset) {
			return o, false
		}
		s.scores = store.ScoresOf(it)
	}
	if !operationOptions(c, &o, i+int(n), storing) {
		return o, false
	}
	return o, !RejectRepeatedKeys(c, i, i+int(n), func(n int) int { return o.sources[n].size() })
}

// operationOptions parses c.Args[i:], or replies with an error.
func operationOptions(c *Ctx, o *operation, i int, storing bool) bool {
	weighs := o.op == opUnion || o.op == opInter
	for ; i < len(c.Args); i++ {
		left := len(c.Args) - i - 1
		switch arg := c.Args[i]; {
		case weighs && IsWord(arg, "weights") && left >= len(o.sources):
			for j := range o.sources {
				i++
				f, ok := store.ParseScore(c.Args[i])
				if !ok {
					c.Out.Error("ERR weight value is not a float")
					return false
				}
				o.sources[j].weight = f
			}
		case weighs && IsWord(arg, "aggregate") && left > 0:
			i++
			g := IndexOfWord(aggregateNames, c.Args[i])
			if g < 0 {
				c.Out.Error(resp.ErrSyntax)
				return false
			}
			o.aggregate = aggregate(g)
		case !storing && o.op != opCard && IsWord(arg, "withscores"):
			o.withScores = true
		case o.op == opCard && IsWord(arg, "limit") && left > 0:
			i++
			var ok bool
			if o.limit, ok = store.ParseInt(c.Args[i]); !ok || o.limit < 0 {
				c.Out.Error("ERR LIMIT can't be negative")
				return false
			}
		default:
			c.Out.Error(resp.ErrSyntax)
			return false
		}
	}
	return true
}

func runZsetOperation(c *Ctx, op setOperation) {
	o, ok := parseOperation(c, op, 1, false)
	if !ok {
		return
	}
	if o.copyForOffload(c, 2) {
		offloadZsetOperation(c, o)
		return
	}
	replyOperation(c, &o)
}

// replyOperation computes o, and replies with the sorted result.
func replyOperation(c *Ctx, o *operation) {
	members := o.result()
	store.SortScored(members)
	pairs := o.withScores && c.Out.Proto == 3
	if o.withScores && !pairs {
		c.Out.Array(2 * len(members))
	} else {
		c.Out.Array(len(members))
	}
	for i := range members {
		if pairs {
			c.Out.Array(2)
		}
		if c.Out.Bulk(members[i].Member); o.withScores {
			c.Out.Double(members[i].Score)
		}
	}
}

func runZsetStoreOperation(c *Ctx, op setOperation) {
	o, ok := parseOperation(c, op, 2, true)
	if !ok {
		return
	}
	switch r := c.Ref(1); {
	case StorePrepared(c, r):
	case o.TryOffloadStore(c, 3):
		offloadZsetStore(c, o, r.Slot)
	default:
		storeScored(c, r, o.result())
	}
}

func zsetUnion(c *Ctx) { runZsetOperation(c, opUnion) }

func zsetInter(c *Ctx) { runZsetOperation(c, opInter) }

func zsetDiff(c *Ctx) { runZsetOperation(c, opDiff) }

func zsetUnionStore(c *Ctx) { runZsetStoreOperation(c, opUnion) }

func zsetInterStore(c *Ctx) { runZsetStoreOperation(c, opInter) }

func zsetDiffStore(c *Ctx) { runZsetStoreOperation(c, opDiff) }

func zsetInterCard(c *Ctx) {
	o, ok := parseOperation(c, opCard, 1, false)
	if !ok {
		return
	}
	if o.copyForOffload(c, 2) {
		offloadZsetOperation(c, o)
		return
	}
	c.Out.Int(o.count())
}

// offloadZsetStore builds the result on a worker. o is passed by value, so that it does not escape on the inline path.
func offloadZsetStore(c *Ctx, o operation, slot uint16) {
	o.offloadStore(c, 3, func(c *Ctx) any { return BuildZset(c, slot, o.result()) })
}

// offloadZsetOperation replies from a worker. o is passed by value, so that it does not escape on the inline path.
func offloadZsetOperation(c *Ctx, o operation) {
	c.Offload(func(c *Ctx) {
		if o.op == opCard {
			c.Out.Int(o.count())
			return
		}
		replyOperation(c, &o)
	})
}
