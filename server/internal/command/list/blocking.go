package list

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Once served, each blocking command acts and replicates as its non-blocking equivalent.

func blockingRows() []*command.Row {
	sourceAndTarget := []command.KeySpec{
		command.OneKeySpec(command.KeyRW|command.KeyAccess|command.KeyDelete, 1), command.OneKeySpec(command.KeyRW|command.KeyInsert, 2),
	}
	leftRight := func(name string) command.Param {
		return command.OneOf(name, command.TokenParam("left", "LEFT"), command.TokenParam("right", "RIGHT"))
	}
	return []*command.Row{
		{
			Name: "blpop", Arity: -3, Flags: command.Write | command.Blocking, FirstKey: 1, LastKey: -2, KeyStep: 1, ACL: []string{"list"},
			Group: "list", Since: "2.0.0", Complexity: "O(N) for N keys",
			Summary: "Pops the head of the first non-empty list. Blocks while all are empty.",
			Specs:   command.PopSpecs, Params: command.PopParams, History: command.FloatTimeoutHistory,
			Fanout: command.Fanout{Strategy: command.PopFirst},
			Block:  command.Block{TimeoutAt: command.LastArg, NonBlocking: "LPOP"}, Fn: func(c *command.Ctx) { popList(c, true) },
		},
		{
			Name: "brpop", Arity: -3, Flags: command.Write | command.Blocking, FirstKey: 1, LastKey: -2, KeyStep: 1, ACL: []string{"list"},
			Group: "list", Since: "2.0.0", Complexity: "O(N) for N keys",
			Summary: "Pops the tail of the first non-empty list. Blocks while all are empty.",
			Specs:   command.PopSpecs, Params: command.PopParams, History: command.FloatTimeoutHistory,
			Fanout: command.Fanout{Strategy: command.PopFirst},
			Block:  command.Block{TimeoutAt: command.LastArg, NonBlocking: "RPOP"}, Fn: func(c *command.Ctx) { popList(c, false) },
		},
		{
			Name: "blmove", Arity: 6, Flags: command.Write | command.DenyOOM | command.Blocking | command.Pushes,
			FirstKey: 1, LastKey: 2, KeyStep: 1, ACL: []string{"list"},
			Group: "list", Since: "6.2.0", Complexity: "O(1)",
			Summary: "Moves an element from either end of one list to either end of another. Blocks while the source is empty.",
			Specs:   sourceAndTarget, Params: []command.Param{
				command.KeyParam("source", 0), command.KeyParam("destination", 1), leftRight("wherefrom"), leftRight("whereto"),
				command.TimeoutParam,
			},
			Fanout: command.Fanout{Strategy: command.MoveElement},
			Block:  command.Block{TimeoutAt: command.LastArg, NonBlocking: "LMOVE"}, Fn: blmove,
		},
		{
			Name: "brpoplpush", Arity: 4, Flags: command.Write | command.DenyOOM | command.Blocking | command.Pushes,
			FirstKey: 1, LastKey: 2, KeyStep: 1, ACL: []string{"list"},
			Group: "list", Since: "2.2.0", Complexity: "O(1)",
			Summary:    "Moves the tail of one list to the head of another. Blocks while the source is empty.",
			Specs:      sourceAndTarget,
			Params:     []command.Param{command.KeyParam("source", 0), command.KeyParam("destination", 1), command.TimeoutParam},
			History:    command.FloatTimeoutHistory,
			Deprecated: command.Deprecation{Since: "6.2.0", By: "`BLMOVE` with `RIGHT` and `LEFT`"},
			Fanout:     command.Fanout{Strategy: command.MoveElement},
			Block:      command.Block{TimeoutAt: command.LastArg, NonBlocking: "RPOPLPUSH"},
			Fn:         func(c *command.Ctx) { moveList(c, false, true) },
		},
		{
			Name: "blmpop", Arity: -5, Flags: command.Write | command.Blocking | command.MovableKeys, Keys: command.KeysAfterCount(2),
			ACL: []string{"list"}, Group: "list", Since: "7.0.0",
			Complexity: "O(N+M) for N keys and M elements returned",
			Summary:    "Pops elements from the first non-empty list. Blocks while all are empty.",
			Fanout:     command.Fanout{Strategy: command.PopFirst},
			Specs:      command.MpopSpecs, Params: command.MpopParams(leftRight("where")),
			Block: command.Block{TimeoutAt: command.FirstArg, NonBlocking: "LMPOP"}, Fn: blmpop,
		},
	}
}

// popList implements BLPOP and BRPOP.
func popList(c *command.Ctx, left bool) {
	r, it, ok := command.KeyThenTimeout(c, store.TypeList)
	if !ok {
		return
	}
	l := c.KS.List(r, it, c.Now)
	e := listEnd(&l, left)
	if command.RejectBytes(c, len(e.Str)) {
		return
	}
	c.Out.Array(2)
	c.Out.Bulk(r.Key())
	c.ReplyElement(e)
	listCut(c, r, &l, left, 1)
	c.ReplicateAs(r.Slot, r.DB, popName(left), r.Key())
}

func blmove(c *command.Ctx) {
	fromLeft, ok := sideArg(c, 3)
	if !ok {
		return
	}
	if toLeft, ok := sideArg(c, 4); ok {
		moveList(c, fromLeft, toLeft)
	}
}

// moveList implements BLMOVE and BRPOPLPUSH.
func moveList(c *command.Ctx, fromLeft, toLeft bool) {
	millis, ok := command.TimeoutArg(c, len(c.Args)-1)
	if !ok {
		return
	}
	_, it, ok := command.LookupBlocking(c, 1, store.TypeList)
	switch {
	case !ok:
	case it.Exists():
		moveElement(c, fromLeft, toLeft)
	case !command.MayBlock(c):
		c.Out.Null() // as in Redis, not the null array of a timeout
	default:
		c.Block(command.Wait{Type: store.TypeList, Keys: []int{1}, Millis: millis})
	}
}

func blmpop(c *command.Ctx) {
	keys, left, count, ok := command.MpopArgs(c, 2, "left", "right")
	if !ok {
		return
	}
	millis, ok := command.TimeoutArg(c, 1)
	if !ok {
		return
	}
	r, it, ok := command.FirstKeyOrBlock(c, 3, 3+keys, store.TypeList, millis)
	if !ok {
		return
	}
	l := c.KS.List(r, it, c.Now)
	mpopList(c, r, &l, left, count)
}
