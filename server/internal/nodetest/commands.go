package nodetest

import (
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// testRows returns the test-only commands. These three exercise blocking, independently of any collection type:
//
//	TAKE key [key ...] timeout   blocks for a string, deletes it and returns [key, value]
//	TAKEMOVE from to timeout     blocks for a string at from, and renames it
//	PEEK key [key ...] timeout   like TAKE, but read-only
func testRows(running *atomic.Int32) []*command.Row {
	const flags = command.NoScript | command.Blocking
	keys := []command.KeySpec{{
		Flags: command.KeyRW | command.KeyAccess | command.KeyDelete, Search: command.SearchIndex, Index: 1, Find: command.FindRange,
		LastKey: -2, KeyStep: 1,
	}}
	last := func(args [][]byte) int { return len(args) - 1 }
	row := func(name string, arity int, more command.Flag, fn func(*command.Ctx)) *command.Row {
		return &command.Row{
			Name: name, Arity: arity, Flags: flags | more, FirstKey: 1, LastKey: -2, KeyStep: 1, Group: "string", Since: "1.0.0",
			Summary: "A test", Specs: keys, Block: command.Block{TimeoutAt: last}, Fn: fn,
		}
	}
	return []*command.Row{
		row("take", -3, command.Write, func(c *command.Ctx) { testTake(c, true) }),
		row("peek", -3, command.ReadOnly, func(c *command.Ctx) { testTake(c, false) }),
		row("takemove", 4, command.Write, testTakeMove),
		panicRow(),
		slowReadRow(),
		longWriteRow(running),
	}
}

func testRef(c *command.Ctx, i int) (store.Ref, store.Item) {
	r := c.KS.Ref(c.SlotOf(c.Args[i]), c.DB, c.Args[i])
	return r, c.KS.Lookup(r, c.Now, 0)
}

func testBlock(c *command.Ctx, keys ...int) {
	sec, err := strconv.ParseFloat(string(c.Args[len(c.Args)-1]), 64)
	if err != nil {
		c.Out.Error("ERR timeout is not a float or out of range")
		return
	}
	c.Block(command.Wait{Type: store.TypeString, Keys: keys, Millis: int64(sec * 1000)})
}

func testTake(c *command.Ctx, del bool) {
	var keys []int
	for i := 1; i < len(c.Args)-1; i++ {
		r, it := testRef(c, i)
		if !it.Exists() {
			keys = append(keys, i)
			continue
		}
		c.Out.Array(2)
		c.Out.Bulk(c.Args[i])
		c.Out.Bulk(it.Value())
		if del {
			c.KS.Delete(r, it)
			c.ReplicateAs(r.Slot, r.DB, []byte("DEL"), r.Key())
		}
		return
	}
	testBlock(c, keys...)
}

func testTakeMove(c *command.Ctx) {
	from, it := testRef(c, 1)
	if !it.Exists() {
		testBlock(c, 1)
		return
	}
	val := append([]byte(nil), it.Value()...)
	c.KS.Delete(from, it)
	c.ReplicateAs(from.Slot, from.DB, []byte("DEL"), from.Key())
	to, old := testRef(c, 2)
	c.KS.Set(to, old, val, 0, c.Now)
	c.ReplicateAs(to.Slot, to.DB, []byte("SET"), to.Key(), val)
	c.Out.Bulk(val)
}

// longWriteRow defines LINGER key key signal, a long write that runs without latches until the key signal exists.
func longWriteRow(running *atomic.Int32) *command.Row {
	return &command.Row{
		Name: "linger", Arity: 4, Flags: command.Write | command.SelfLock | command.Superlinear, FirstKey: 1, LastKey: 2, KeyStep: 1,
		Group: "string", Since: "1.0.0", Summary: "A test",
		Specs: []command.KeySpec{{Flags: command.KeyRW | command.KeyUpdate, Search: command.SearchIndex, Index: 1, Find: command.FindRange, LastKey: 1, KeyStep: 1}},
		Fn: func(c *command.Ctx) {
			running.Add(1)
			defer running.Add(-1)
			for began := time.Now(); c.KS.SlotKeys(c.SlotOf(c.Args[3])) == 0 && time.Since(began) < time.Minute; {
				time.Sleep(time.Millisecond)
			}
			c.Out.OK()
		},
	}
}

// panicRow defines PANIC key value, which panics.
func panicRow() *command.Row {
	return &command.Row{
		Name: "panic", Arity: 3, Flags: command.Write, FirstKey: 1, LastKey: 1, KeyStep: 1, Group: "string", Since: "1.0.0", Summary: "A test",
		Specs: []command.KeySpec{{Flags: command.KeyRW | command.KeyUpdate, Search: command.SearchIndex, Index: 1, Find: command.FindRange, KeyStep: 1}},
		Fn:    func(*command.Ctx) { panic("a test") },
	}
}

// slowReadRow defines TOIL key, an offloaded read that runs until the key exists.
func slowReadRow() *command.Row {
	return &command.Row{
		Name: "toil", Arity: -2, Flags: command.ReadOnly | command.SelfLock | command.Slow, FirstKey: 1, LastKey: -1, KeyStep: 1,
		Group: "string", Since: "1.0.0", Summary: "A test",
		Specs: []command.KeySpec{{Flags: command.KeyRO, Search: command.SearchIndex, Index: 1, Find: command.FindRange, LastKey: -1, KeyStep: 1}},
		Fn: func(c *command.Ctx) {
			for {
				c.KS.LockSlot(c.Slot)
				_, it := testRef(c, 1)
				there := it.Exists()
				c.KS.UnlockSlot(c.Slot)
				if there {
					c.Out.OK()
					return
				}
				time.Sleep(time.Millisecond)
			}
		},
	}
}

// TakeReply returns the reply of TAKE.
func TakeReply(key, val string) string {
	return fmt.Sprintf("*2|$%d|%s|$%d|%s|", len(key), key, len(val), val)
}
