package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// Once served, each blocking command acts and replicates as its non-blocking equivalent.

func blockingListRows() []*Row {
	sourceAndTarget := []KeySpec{OneKeySpec(KeyRW|KeyAccess|KeyDelete, 1), OneKeySpec(KeyRW|KeyInsert, 2)}
	leftRight := func(name string) Param {
		return OneOf(name, TokenParam("left", "LEFT"), TokenParam("right", "RIGHT"))
	}
	return []*Row{
		{
			Name: "blpop", Arity: -3, Flags: Write | Blocking, FirstKey: 1, LastKey: -2, KeyStep: 1, ACL: []string{"list"},
			Group: "list", Since: "2.0.0", Complexity: "O(N) for N keys",
			Summary: "Pops the head of the first non-empty list. Blocks while all are empty.",
			Specs:   PopSpecs, Params: PopParams, History: FloatTimeoutHistory,
			Fanout: Fanout{Strategy: PopFirst},
			Block:  Block{TimeoutAt: LastArg, NonBlocking: "LPOP"}, Fn: func(c *Ctx) { popList(c, true) },
		},
		{
			Name: "brpop", Arity: -3, Flags: Write | Blocking, FirstKey: 1, LastKey: -2, KeyStep: 1, ACL: []string{"list"},
			Group: "list", Since: "2.0.0", Complexity: "O(N) for N keys",
			Summary: "Pops the tail of the first non-empty list. Blocks while all are empty.",
			Specs:   PopSpecs, Params: PopParams, History: FloatTimeoutHistory,
			Fanout: Fanout{Strategy: PopFirst},
			Block:  Block{TimeoutAt: LastArg, NonBlocking: "RPOP"}, Fn: func(c *Ctx) { popList(c, false) },
		},
		{
			Name: "blmove", Arity: 6, Flags: Write | DenyOOM | Blocking | Pushes, FirstKey: 1, LastKey: 2, KeyStep: 1, ACL: []string{"list"},
			Group: "list", Since: "6.2.0", Complexity: "O(1)",
			Summary: "Moves an element from either end of one list to either end of another. Blocks while the source is empty.",
			Specs:   sourceAndTarget, Params: []Param{
				KeyParam("source", 0), KeyParam("destination", 1), leftRight("wherefrom"), leftRight("whereto"), TimeoutParam,
			},
			Fanout: Fanout{Strategy: MoveElement},
			Block:  Block{TimeoutAt: LastArg, NonBlocking: "LMOVE"}, Fn: listBlmove,
		},
		{
			Name: "brpoplpush", Arity: 4, Flags: Write | DenyOOM | Blocking | Pushes, FirstKey: 1, LastKey: 2, KeyStep: 1, ACL: []string{"list"},
			Group: "list", Since: "2.2.0", Complexity: "O(1)",
			Summary: "Moves the tail of one list to the head of another. Blocks while the source is empty.",
			Specs:   sourceAndTarget, Params: []Param{KeyParam("source", 0), KeyParam("destination", 1), TimeoutParam}, History: FloatTimeoutHistory,
			Deprecated: Deprecation{Since: "6.2.0", By: "`BLMOVE` with `RIGHT` and `LEFT`"},
			Fanout:     Fanout{Strategy: MoveElement},
			Block:      Block{TimeoutAt: LastArg, NonBlocking: "RPOPLPUSH"}, Fn: func(c *Ctx) { moveList(c, false, true) },
		},
		{
			Name: "blmpop", Arity: -5, Flags: Write | Blocking | MovableKeys, Keys: KeysAfterCount(2), ACL: []string{"list"},
			Group: "list", Since: "7.0.0",
			Complexity: "O(N+M) for N keys and M elements returned",
			Summary:    "Pops elements from the first non-empty list. Blocks while all are empty.",
			Fanout:     Fanout{Strategy: PopFirst},
			Specs:      MpopSpecs, Params: MpopParams(leftRight("where")), Block: Block{TimeoutAt: FirstArg, NonBlocking: "LMPOP"}, Fn: listBlmpop,
		},
	}
}

// popList implements BLPOP and BRPOP.
func popList(c *Ctx, left bool) {
	r, it, ok := KeyThenTimeout(c, store.TypeList)
	if !ok {
		return
	}
	l := c.KS.List(r, it, c.Now)
	e := listEnd(&l, left)
	if RejectBytes(c, len(e.Str)) {
		return
	}
	c.Out.Array(2)
	c.Out.Bulk(r.Key())
	c.ReplyElement(e)
	listCut(c, r, &l, left, 1)
	c.ReplicateAs(r.Slot, r.DB, popName(left), r.Key())
}

func listBlmove(c *Ctx) {
	fromLeft, ok := sideArg(c, 3)
	if !ok {
		return
	}
	if toLeft, ok := sideArg(c, 4); ok {
		moveList(c, fromLeft, toLeft)
	}
}

// moveList implements BLMOVE and BRPOPLPUSH.
func moveList(c *Ctx, fromLeft, toLeft bool) {
	millis, ok := TimeoutArg(c, len(c.Args)-1)
	if !ok {
		return
	}
	_, it, ok := LookupBlocking(c, 1, store.TypeList)
	switch {
	case !ok:
	case it.Exists():
		moveElement(c, fromLeft, toLeft)
	case !MayBlock(c):
		c.Out.Null() // as in Redis, not the null array of a timeout
	default:
		c.Block(Wait{Type: store.TypeList, Keys: []int{1}, Millis: millis})
	}
}

func listBlmpop(c *Ctx) {
	keys, left, count, ok := MpopArgs(c, 2, "left", "right")
	if !ok {
		return
	}
	millis, ok := TimeoutArg(c, 1)
	if !ok {
		return
	}
	r, it, ok := FirstKeyOrBlock(c, 3, 3+keys, store.TypeList, millis)
	if !ok {
		return
	}
	l := c.KS.List(r, it, c.Now)
	mpopList(c, r, &l, left, count)
}
