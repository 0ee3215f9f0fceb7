package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Blocking commands on lists and sorted sets. Once served, each acts and replicates as its non-blocking equivalent.

var (
	floatTimeout    = [][2]string{{"6.0.0", "Accepts a fractional timeout."}}
	timeoutParam    = TypedParam("timeout", TypeDouble)
	keysThenTimeout = []Param{KeyParam("key", 0).Repeated(), timeoutParam}
	popSpecs        = []KeySpec{RangeSpec(KeyRW|KeyAccess|KeyDelete, 1, -2, 1)}
	mpopSpecs       = []KeySpec{{
		Flags: KeyRW | KeyAccess | KeyDelete, Search: SearchIndex, Index: 2, Find: FindKeyNum, FirstKeyN: 1, KeyStep: 1,
	}}
)

// mpopParams returns the syntax of BLMPOP and BZMPOP.
func mpopParams(where Param) []Param {
	return []Param{
		timeoutParam, IntParam("numkeys"), KeyParam("key", 0).Repeated(), where, IntParam("count").WithToken("COUNT").Opt(),
	}
}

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
			Specs:   popSpecs, Params: keysThenTimeout, History: floatTimeout,
			Fanout: Fanout{Strategy: PopFirst},
			Block:  Block{TimeoutAt: lastArg, NonBlocking: "LPOP"}, Fn: func(c *Ctx) { popList(c, true) },
		},
		{
			Name: "brpop", Arity: -3, Flags: Write | Blocking, FirstKey: 1, LastKey: -2, KeyStep: 1, ACL: []string{"list"},
			Group: "list", Since: "2.0.0", Complexity: "O(N) for N keys",
			Summary: "Pops the tail of the first non-empty list. Blocks while all are empty.",
			Specs:   popSpecs, Params: keysThenTimeout, History: floatTimeout,
			Fanout: Fanout{Strategy: PopFirst},
			Block:  Block{TimeoutAt: lastArg, NonBlocking: "RPOP"}, Fn: func(c *Ctx) { popList(c, false) },
		},
		{
			Name: "blmove", Arity: 6, Flags: Write | DenyOOM | Blocking | Pushes, FirstKey: 1, LastKey: 2, KeyStep: 1, ACL: []string{"list"},
			Group: "list", Since: "6.2.0", Complexity: "O(1)",
			Summary: "Moves an element from either end of one list to either end of another. Blocks while the source is empty.",
			Specs:   sourceAndTarget, Params: []Param{
				KeyParam("source", 0), KeyParam("destination", 1), leftRight("wherefrom"), leftRight("whereto"), timeoutParam,
			},
			Fanout: Fanout{Strategy: MoveElement},
			Block:  Block{TimeoutAt: lastArg, NonBlocking: "LMOVE"}, Fn: listBlmove,
		},
		{
			Name: "brpoplpush", Arity: 4, Flags: Write | DenyOOM | Blocking | Pushes, FirstKey: 1, LastKey: 2, KeyStep: 1, ACL: []string{"list"},
			Group: "list", Since: "2.2.0", Complexity: "O(1)",
			Summary: "Moves the tail of one list to the head of another. Blocks while the source is empty.",
			Specs:   sourceAndTarget, Params: []Param{KeyParam("source", 0), KeyParam("destination", 1), timeoutParam}, History: floatTimeout,
			Deprecated: Deprecation{Since: "6.2.0", By: "`BLMOVE` with `RIGHT` and `LEFT`"},
			Fanout:     Fanout{Strategy: MoveElement},
			Block:      Block{TimeoutAt: lastArg, NonBlocking: "RPOPLPUSH"}, Fn: func(c *Ctx) { moveList(c, false, true) },
		},
		{
			Name: "blmpop", Arity: -5, Flags: Write | Blocking | MovableKeys, Keys: keysAfterCount(2), ACL: []string{"list"},
			Group: "list", Since: "7.0.0",
			Complexity: "O(N+M) for N keys and M elements returned",
			Summary:    "Pops elements from the first non-empty list. Blocks while all are empty.",
			Fanout:     Fanout{Strategy: PopFirst},
			Specs:      mpopSpecs, Params: mpopParams(leftRight("where")), Block: Block{TimeoutAt: firstArg, NonBlocking: "LMPOP"}, Fn: listBlmpop,
		},
	}
}

func blockingZsetRows() []*Row {
	return []*Row{
		{
			Name: "bzpopmin", Arity: -3, Flags: Write | Blocking | Fast, FirstKey: 1, LastKey: -2, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "5.0.0", Complexity: "O(log(N)) for N members",
			Summary: "Pops the lowest-scoring member of the first non-empty sorted set. Blocks while all are empty.",
			Specs:   popSpecs, Params: keysThenTimeout, History: floatTimeout,
			Fanout: Fanout{Strategy: PopFirst},
			Block:  Block{TimeoutAt: lastArg, NonBlocking: "ZPOPMIN"}, Fn: func(c *Ctx) { popZset(c, false) },
		},
		{
			Name: "bzpopmax", Arity: -3, Flags: Write | Blocking | Fast, FirstKey: 1, LastKey: -2, KeyStep: 1, ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "5.0.0", Complexity: "O(log(N)) for N members",
			Summary: "Pops the highest-scoring member of the first non-empty sorted set. Blocks while all are empty.",
			Specs:   popSpecs, Params: keysThenTimeout, History: floatTimeout,
			Fanout: Fanout{Strategy: PopFirst},
			Block:  Block{TimeoutAt: lastArg, NonBlocking: "ZPOPMAX"}, Fn: func(c *Ctx) { popZset(c, true) },
		},
		{
			Name: "bzmpop", Arity: -5, Flags: Write | Blocking | MovableKeys, Keys: keysAfterCount(2), ACL: []string{"sortedset"},
			Group: "sorted-set", Since: "7.0.0",
			Complexity: "O(K)+O(M*log(N)) for K keys, popping M of N members",
			Summary:    "Pops the lowest- or highest-scoring members of the first non-empty sorted set. Blocks while all are empty.",
			Specs:      mpopSpecs, Params: mpopParams(OneOf("where", TokenParam("min", "MIN"), TokenParam("max", "MAX"))),
			Fanout: Fanout{Strategy: PopFirst},
			Block:  Block{TimeoutAt: firstArg, NonBlocking: "ZMPOP"}, Fn: zsetBzmpop,
		},
	}
}

// keysAfterCount returns a Row.Keys function for numkeys at argument i. An invalid count yields no keys, and the
// handler reports the error.
func keysAfterCount(i int) func(args [][]byte, dst []int) ([]int, error) {
	return func(args [][]byte, dst []int) ([]int, error) {
		n, ok := store.ParseInt(args[i])
		if ok && n > 0 && n < int64(len(args)-i) {
			for k := range int(n) {
				dst = append(dst, i+1+k)
			}
		}
		return dst, nil
	}
}

// firstKeyOrBlock returns the first existing key in c.Args[from:end]. If there is none, it blocks the command with the
// timeout millis. ok is false after blocking or a WRONGTYPE reply.
func firstKeyOrBlock(c *Ctx, from, end int, t store.Type, millis int64) (r store.Ref, it store.Item, ok bool) {
	for i := from; i < end; i++ {
		r, it, ok := lookupBlocking(c, i, t)
		if !ok {
			return r, it, false
		}
		if it.Exists() {
			return r, it, true
		}
	}
	keys := make([]int, 0, end-from)
	for i := from; i < end; i++ {
		keys = append(keys, i)
	}
	c.Block(Wait{Type: t, Keys: keys, Millis: millis})
	return r, it, false
}

// keyThenTimeout is firstKeyOrBlock for commands whose last argument is the timeout.
func keyThenTimeout(c *Ctx, t store.Type) (r store.Ref, it store.Item, ok bool) {
	last := len(c.Args) - 1
	millis, ok := timeoutArg(c, last)
	if !ok {
		return r, it, false
	}
	return firstKeyOrBlock(c, 1, last, t, millis)
}

// popList implements BLPOP and BRPOP.
func popList(c *Ctx, left bool) {
	r, it, ok := keyThenTimeout(c, store.TypeList)
	if !ok {
		return
	}
	l := c.KS.List(r, it, c.Now)
	e := listEnd(&l, left)
	if rejectBytes(c, len(e.Str)) {
		return
	}
	c.Out.Array(2)
	c.Out.Bulk(r.Key())
	c.element(e)
	listCut(c, r, &l, left, 1)
	c.ReplicateAs(r.Slot, r.DB, popName(left), r.Key())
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
	r, it, ok := keyThenTimeout(c, store.TypeZset)
	if !ok || rejectScoresEnd(c, it, highest, 1) {
		return
	}
	c.Out.Array(3)
	c.Out.Bulk(r.Key())
	popScores(c, r, it, highest, 1, c.scored)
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
	millis, ok := timeoutArg(c, len(c.Args)-1)
	if !ok {
		return
	}
	_, it, ok := lookupBlocking(c, 1, store.TypeList)
	switch {
	case !ok:
	case it.Exists():
		moveElement(c, fromLeft, toLeft)
	case !mayBlock(c):
		c.Out.Null() // as in Redis, not the null array of a timeout
	default:
		c.Block(Wait{Type: store.TypeList, Keys: []int{1}, Millis: millis})
	}
}

func listBlmpop(c *Ctx) {
	keys, left, count, ok := mpopArgs(c, 2, "left", "right")
	if !ok {
		return
	}
	millis, ok := timeoutArg(c, 1)
	if !ok {
		return
	}
	r, it, ok := firstKeyOrBlock(c, 3, 3+keys, store.TypeList, millis)
	if !ok {
		return
	}
	l := c.KS.List(r, it, c.Now)
	mpopList(c, r, &l, left, count)
}

func zsetBzmpop(c *Ctx) {
	keys, fromMax, count, ok := mpopArgs(c, 2, "max", "min")
	if !ok {
		return
	}
	millis, ok := timeoutArg(c, 1)
	if !ok {
		return
	}
	r, it, ok := firstKeyOrBlock(c, 3, 3+keys, store.TypeZset, millis)
	if !ok {
		return
	}
	mpopFrom(c, r, it, fromMax, count)
}
