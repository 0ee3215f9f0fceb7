package zset

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/algebra"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// parseOperation parses from numkeys at argument i, or replies with an error. As in Redis, key errors come first.
func parseOperation(c *command.Ctx, op algebra.Op, i int, storing bool) (o algebra.Operation, ok bool) {
	o.Op = op
	n, ok := command.IntArg(c, i)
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
	o.Sources = make([]algebra.Source, n)
	for j := range o.Sources {
		s := &o.Sources[j]
		s.Weight = 1
		it := c.LookupRead(c.Ref(i + j))
		if s.IsSet = it.Exists() && it.Type() == store.TypeSet; s.IsSet {
			s.Set = store.MembersOf(it)
			continue
		}
		if command.RejectWrongType(c, it, store.TypeZset) {
			return o, false
		}
		s.Scores = store.ScoresOf(it)
	}
	if !operationOptions(c, &o, i+int(n), storing) {
		return o, false
	}
	return o, !command.RejectRepeatedKeys(c, i, i+int(n), func(n int) int { return o.Sources[n].Size() })
}

// operationOptions parses c.Args[i:], or replies with an error.
func operationOptions(c *command.Ctx, o *algebra.Operation, i int, storing bool) bool {
	weighs := o.Op == algebra.Union || o.Op == algebra.Inter
	for ; i < len(c.Args); i++ {
		left := len(c.Args) - i - 1
		switch arg := c.Args[i]; {
		case weighs && command.IsWord(arg, "weights") && left >= len(o.Sources):
			for j := range o.Sources {
				i++
				f, ok := store.ParseScore(c.Args[i])
				if !ok {
					c.Out.Error("ERR weight value is not a float")
					return false
				}
				o.Sources[j].Weight = f
			}
		case weighs && command.IsWord(arg, "aggregate") && left > 0:
			i++
			g := command.IndexOfWord(algebra.AggregateNames, c.Args[i])
			if g < 0 {
				c.Out.Error(resp.ErrSyntax)
				return false
			}
			o.Aggregate = algebra.Aggregate(g)
		case !storing && o.Op != algebra.Card && command.IsWord(arg, "withscores"):
			o.WithScores = true
		case o.Op == algebra.Card && command.IsWord(arg, "limit") && left > 0:
			i++
			var ok bool
			if o.Limit, ok = store.ParseInt(c.Args[i]); !ok || o.Limit < 0 {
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

func runZsetOperation(c *command.Ctx, op algebra.Op) {
	o, ok := parseOperation(c, op, 1, false)
	if !ok {
		return
	}
	if o.CopyForOffload(c, 2) {
		offloadZsetOperation(c, o)
		return
	}
	replyOperation(c, &o)
}

// replyOperation computes o, and replies with the sorted result.
func replyOperation(c *command.Ctx, o *algebra.Operation) {
	members := o.Result()
	store.SortScored(members)
	pairs := o.WithScores && c.Out.Proto == 3
	if o.WithScores && !pairs {
		c.Out.Array(2 * len(members))
	} else {
		c.Out.Array(len(members))
	}
	for i := range members {
		if pairs {
			c.Out.Array(2)
		}
		if c.Out.Bulk(members[i].Member); o.WithScores {
			c.Out.Double(members[i].Score)
		}
	}
}

func runZsetStoreOperation(c *command.Ctx, op algebra.Op) {
	o, ok := parseOperation(c, op, 2, true)
	if !ok {
		return
	}
	switch r := c.Ref(1); {
	case StorePrepared(c, r):
	case o.TryOffloadStore(c, 3):
		offloadZsetStore(c, o, r.Slot)
	default:
		storeScored(c, r, o.Result())
	}
}

func zunion(c *command.Ctx) { runZsetOperation(c, algebra.Union) }

func zinter(c *command.Ctx) { runZsetOperation(c, algebra.Inter) }

func zdiff(c *command.Ctx) { runZsetOperation(c, algebra.Diff) }

func zunionstore(c *command.Ctx) { runZsetStoreOperation(c, algebra.Union) }

func zinterstore(c *command.Ctx) { runZsetStoreOperation(c, algebra.Inter) }

func zdiffstore(c *command.Ctx) { runZsetStoreOperation(c, algebra.Diff) }

func zintercard(c *command.Ctx) {
	o, ok := parseOperation(c, algebra.Card, 1, false)
	if !ok {
		return
	}
	if o.CopyForOffload(c, 2) {
		offloadZsetOperation(c, o)
		return
	}
	c.Out.Int(o.Count())
}

// offloadZsetStore builds the result on a worker. o is passed by value, so that it does not escape on the inline path.
func offloadZsetStore(c *command.Ctx, o algebra.Operation, slot uint16) {
	o.OffloadStore(c, 3, func(c *command.Ctx) any { return Build(c, slot, o.Result()) })
}

// offloadZsetOperation replies from a worker. o is passed by value, so that it does not escape on the inline path.
func offloadZsetOperation(c *command.Ctx, o algebra.Operation) {
	c.Offload(func(c *command.Ctx) {
		if o.Op == algebra.Card {
			c.Out.Int(o.Count())
			return
		}
		replyOperation(c, &o)
	})
}
