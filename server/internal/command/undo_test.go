package command

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	redisoracle "github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// tinyThresholds gives nearly every collection its large encoding.
var tinyThresholds = store.Thresholds{
	HashEntries: 2, HashValue: 8, SetIntset: 2, SetEntries: 2, SetValue: 8, ZsetEntries: 2, ZsetValue: 8, ListSize: 3, StreamBytes: 200, StreamLength: 3, HLLSparse: 100,
	StreamIdmp: store.IdmpConfig{Seconds: 1, Size: 2},
}

// undoWorkload runs random transactions, and rolls back most of them.
type undoWorkload struct {
	*workload
	changed map[*Row]int // number of calls per row that changed something
	wanted  []*Row       // write commands that have changed nothing in earlier rounds
}

// A rollback must restore all keys, emit no effects, and leak no memory. Every write command must be covered.
func TestUndo(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	const transactions, most = 50, 300
	rounds := uint64(testenv.Iterations(200, 24))
	seed := testenv.Seed(t)
	changed := map[*Row]int{}
	var missing []*Row
	for round := uint64(0); round < rounds || round < most && len(missing) > 0; round++ {
		var more []redisoracle.Family
		if round%2 == 1 {
			for _, row := range missing {
				more = append(more, slices.Repeat(familiesOf[row.Group], 10)...)
			}
			more = append(more, redisoracle.Strings) // any extra family stops the frequent flushes
		}
		u := &undoWorkload{workload: runWorkload(t, seed+round, 100, false, more...), changed: changed, wanted: missing}
		u.ctx.KS.SetThresholds([]store.Thresholds{store.DefaultThresholds, tinyThresholds, tinyThresholds}[round%3])
		for range transactions {
			u.transaction()
		}
		u.checkLeaks()
		missing = missing[:0]
		for i := range testTable.Len() {
			// Scripts and MIGRATE write through other commands.
			if row := testTable.At(i); row.Has(Write) && row.Group != "scripting" && row.Op != OpMigrate && changed[row] == 0 {
				missing = append(missing, row)
			}
		}
		t.Logf("round %d: %d commands have changed nothing yet", round, len(missing))
	}
	for _, row := range missing {
		t.Errorf("seed %d: no %s changed anything: have internal/test/oracle make it, so that its rollback is tested", seed, strings.ToUpper(row.FullName()))
	}
}

// transaction runs a few commands, and then rolls back or commits.
func (u *undoWorkload) transaction() {
	before, had := dump(u.ctx.KS), len(u.sink.effects)
	var ran []string
	undoLog := new(UndoLog)
	u.ctx.UndoLog = undoLog
	for range 1 + u.rnd.IntN(12) {
		args := u.vary(u.preferWanted())
		req := queued(args, u.database())
		if req == nil {
			continue
		}
		mark := len(u.sink.effects)
		u.cl.on(0, req, func(c *Ctx) { c.Execute(testTable.LookupInternal(req)) })
		if len(u.sink.effects) > mark {
			u.changed[testTable.Lookup(args)]++
		}
		u.cl.now += u.rnd.Int64N(300)
		ran = append(ran, redisoracle.Show(args))
	}
	u.ctx.UndoLog = nil
	commit, emitted := u.rnd.IntN(8) == 0 || u.rareFlushes && u.rnd.IntN(2) == 0, len(u.sink.effects)
	for slot := range uint16(store.Slots) {
		u.ctx.KS.LockSlot(slot)
		if commit {
			undoLog.Commit(slot)
		} else {
			undoLog.Rollback(u.ctx, slot)
		}
		u.ctx.KS.UnlockSlot(slot)
	}
	after := dump(u.ctx.KS)
	if !commit && !maps.Equal(before, after) {
		u.tb.Fatalf("seed %d: left (-before +after):\n%s\nof\n%s", u.seed, cmp.Diff(before, after), strings.Join(ran, "\n"))
	}
	if len(u.sink.effects) != emitted || undoLog.Bytes() != 0 {
		u.tb.Fatalf("seed %d: %d effects of undoing, %d bytes of undo log are left, of\n%s", u.seed, len(u.sink.effects)-emitted, undoLog.Bytes(), strings.Join(ran, "\n"))
	}
	if !commit {
		u.sink.effects = u.sink.effects[:had]
	}
}

// preferWanted is like command, but half of the time it looks for a wanted command. Some commands so rarely change
// anything that unbiased draws would need many more rounds.
func (u *undoWorkload) preferWanted() [][]byte {
	const draws = 100
	if len(u.wanted) > 0 && u.rnd.IntN(2) == 0 {
		for range draws {
			for _, args := range [][][]byte{u.gen.Next(), u.extra()} {
				if row := testTable.Lookup(args); slices.Contains(u.wanted, row) && u.changed[row] == 0 {
					return args
				}
			}
		}
	}
	return u.command()
}

// command returns a random command: a generated one, one from extra, or one on a long string.
func (u *undoWorkload) command() [][]byte {
	switch n := u.rnd.IntN(40); {
	case n < 28:
		return u.gen.Next()
	case n < 33:
		return u.extra()
	}
	key, other, long := "long"+fmt.Sprint(u.rnd.IntN(3)), "long"+fmt.Sprint(u.rnd.IntN(3)), strings.Repeat("x", 10_000+u.rnd.IntN(80_000))
	words := [][]any{
		{"SET", key, long},
		{"SET", key, long, "KEEPTTL"},
		{"SET", key, "short"},
		{"GETSET", key, long},
		{"APPEND", key, "more"},
		{"APPEND", key, long},
		{"SETRANGE", key, u.rnd.IntN(100_000), "part"},
		{"SETBIT", key, u.rnd.IntN(800_000), u.rnd.IntN(2)},
		{"BITFIELD", key, "SET", "u8", u.rnd.IntN(800_000), 7},
		{"DEL", key},
		{"GETDEL", key},
		{"EXPIRE", key, 1000},
		{"PERSIST", key},
		{"RENAME", key, other},
		{"COPY", key, other, "REPLACE"},
		{"MOVE", key, u.database()},
		{"HSET", "longhash", "f", long},
		{"RPUSH", "longlist", long, "x"},
		{"LSET", "longlist", 0, long},
		{"LPOP", "longlist"},
		{"HDEL", "longhash", "f"},
		{"XGROUP", "CREATE", "{odd}1", "g", "0", "MKSTREAM"},
		{"XGROUP", "CREATECONSUMER", "{odd}1", "g", "c"},
		{"XGROUP", "DELCONSUMER", "{odd}1", "g", "c"},
		{strings.Repeat("k", 20_000)}, // a long key, made into a command below
	}[u.rnd.IntN(25)]
	if len(words) == 1 {
		words = []any{[]string{"SET", "LPUSH", "SADD"}[u.rnd.IntN(3)], words[0], long}
	}
	args := make([][]byte, len(words))
	for i, word := range words {
		args[i] = fmt.Append(nil, word)
	}
	return args
}

// checkLeaks deletes all keys, and requires that no memory remains in use.
func (u *undoWorkload) checkLeaks() {
	ks := u.ctx.KS
	for slot := range uint16(store.Slots) {
		ks.LockSlot(slot)
		ks.FlushSlot(slot)
		ks.UnlockSlot(slot)
	}
	for ks.MaintainSlice(time.Second) {
	}
	if m := ks.Memory(); m.Used != 0 || m.Active != 0 {
		u.tb.Fatalf("seed %d: without keys, the memory is %+v", u.seed, m)
	}
	ks.Close()
}

// queued encodes a command as a transaction, or returns nil if it cannot be queued.
func queued(args [][]byte, db int) [][]byte {
	row := testTable.Lookup(args)
	if testTable.CheckError(args) != "" || !row.Queueable() && row.Route != AllPrimaries {
		return nil
	}
	if _, err := row.KeyPositions(args, nil); err != nil {
		return nil
	}
	w := resp.Writer{}
	w.Array(len(args))
	for _, arg := range args {
		w.Bulk(arg)
	}
	var q Queue
	q.Add(row, w.B, len(args), uint8(db), 2)
	var rd resp.Reader
	rd.Feed(bytes.Clone(q.Request()))
	cmd, _, _ := rd.Next()
	return cmd.Args
}
