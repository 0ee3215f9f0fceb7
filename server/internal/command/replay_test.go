package command

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	redisoracle "github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Replication depends on effects reproducing the primary's state. These tests run random commands while time advances,
// and replay each slot's effects into an empty keyspace.

// bySlot groups effects by slot, and returns the slots in ascending order.
func bySlot(effects []effect) (slots []uint16, streams map[uint16][]effect) {
	streams = map[uint16][]effect{}
	for _, e := range effects {
		streams[e.slot] = append(streams[e.slot], e)
	}
	return slices.Sorted(maps.Keys(streams)), streams
}

// replica returns an empty keyspace with its own clock, which must not affect the result.
func replica(now int64) *Ctx {
	return &Ctx{Env: Env{KS: store.New(store.Options{Hash: testHash}), SlotOf: testSlot, Table: testTable}, Call: Call{Now: now}}
}

// replayed applies effects to an empty keyspace, and returns its contents.
func replayed(tb testing.TB, effects []effect) map[keyID]keyState {
	tb.Helper()
	c := replica(testNow + 100*365*86400*1000)
	for _, e := range effects {
		c.Out = resp.Writer{}
		if !c.Apply(e.slot, e.db, e.args) || resp.IsError(c.Out.B) {
			tb.Fatalf("the effect %v cannot be applied: %s", e, c.Out.B)
		}
	}
	return dump(c.KS)
}

func (w *workload) apply(c *Ctx, slot uint16, db int, args [][]byte) {
	c.Out = resp.Writer{}
	if !c.Apply(slot, db, args) {
		w.tb.Fatalf("seed %d: the effect %q cannot be applied", w.seed, args)
	}
	if resp.IsError(c.Out.B) {
		w.tb.Fatalf("seed %d: the effect %q: %s", w.seed, args, c.Out.B)
	}
}

// replay applies the effects of one slot after another.
func (w *workload) replay() *store.Keyspace {
	c := replica(w.cl.now + 100*365*86400*1000)
	slots, streams := bySlot(w.sink.effects)
	for _, slot := range slots {
		for _, e := range streams[slot] {
			w.apply(c, e.slot, e.db, e.args)
		}
	}
	return c.KS
}

// fullSync copies every key into an empty keyspace.
func (w *workload) fullSync() *store.Keyspace {
	c := replica(1)
	encoder := KeyEncoder{Table: testTable}
	ks := w.ctx.KS
	for at := range dump(ks) {
		ks.LockSlot(at.Slot)
		encoder.Emit(ks.Lookup(ks.Ref(at.Slot, at.DB, []byte(at.Key)), 0, store.Expired), func(args [][]byte) { w.apply(c, at.Slot, at.DB, args) })
		ks.UnlockSlot(at.Slot)
	}
	return c.KS
}

// encode serializes effects as RESP requests, with a SELECT for each change of database.
func encode(effects []effect) []byte {
	var out resp.Writer
	db := 0
	for _, e := range effects {
		if e.db != db {
			db = e.db
			out.Array(2)
			out.BulkString("SELECT")
			out.BulkInt(int64(db))
		}
		out.Array(len(e.args))
		for _, a := range e.args {
			out.Bulk(a)
		}
	}
	return out.B
}

// replayBytes replays each slot's serialized effects, split into random fragments.
func (w *workload) replayBytes() *store.Keyspace {
	c := replica(1)
	slots, streams := bySlot(w.sink.effects)
	slices.Reverse(slots)
	for _, slot := range slots {
		var r resp.Reader
		db, applied := 0, 0
		for stream := encode(streams[slot]); len(stream) > 0; {
			piece := bytes.Clone(stream[:min(len(stream), 1+w.rnd.IntN(300))])
			stream = stream[len(piece):]
			r.Feed(piece)
			for {
				cmd, ok, err := r.Next()
				if err != nil {
					w.tb.Fatalf("seed %d: the stream of slot %d: %v", w.seed, slot, err)
				}
				if !ok {
					break
				}
				if string(cmd.Args[0]) == "SELECT" {
					db, _ = strconv.Atoi(string(cmd.Args[1]))
					continue
				}
				w.apply(c, slot, db, cmd.Args)
				applied++
			}
			r.Keep()
			for i := range piece {
				piece[i] = 0xEE // detects a keyspace that retains the buffer
			}
		}
		if applied != len(streams[slot]) {
			w.tb.Fatalf("seed %d: %d effects of slot %d came through, want %d", w.seed, applied, slot, len(streams[slot]))
		}
	}
	return c.KS
}

// requireSame fails the test if ks differs from the primary.
func (w *workload) requireSame(how string, ks *store.Keyspace) {
	want, got := dump(w.ctx.KS), dump(ks)
	if diff := cmp.Diff(want, got); diff != "" {
		w.tb.Fatalf("seed %d: %s: the replica differs (-primary +replica):\n%s\n%s", w.seed, how, diff, w.history(want, got))
	}
}

// history formats the last effects on one of the keys that differ.
func (w *workload) history(want, got map[keyID]keyState) string {
	const shown = 12
	both := maps.Clone(got)
	maps.Copy(both, want)
	for at := range both {
		if want[at] == got[at] {
			continue
		}
		var list []string
		for _, e := range w.sink.effects {
			if e.slot == at.Slot && (len(e.args) < 2 || string(e.args[1]) == at.Key) {
				list = append(list, e.String())
			}
		}
		return fmt.Sprintf("the last effects on %q in slot %d:\n%s", at.Key, at.Slot,
			strings.Join(list[max(0, len(list)-shown):], "\n"))
	}
	return ""
}

// familiesOf maps each command group to the generator families that cover it.
var familiesOf = map[string][]redisoracle.Family{
	"bitmap": {redisoracle.Bits}, "generic": {redisoracle.Keys, redisoracle.Sort}, "geo": {redisoracle.Geo}, "hash": {redisoracle.Hashes, redisoracle.HashTTL},
	"hyperloglog": {redisoracle.HLLs}, "list": {redisoracle.Lists}, "server": {redisoracle.Database}, "set": {redisoracle.Sets, redisoracle.Pops},
	"sorted-set": {redisoracle.Zsets}, "stream": {redisoracle.Streams, redisoracle.StreamClock, redisoracle.Streams8}, "string": {redisoracle.Strings, redisoracle.Redis8, redisoracle.Valkey9},
	"json": {redisoracle.JSON}, "bloom": {redisoracle.Bloom},
}

// Replaying effects must reproduce all keys, values, encodings and expiries. Every write command must be covered.
func TestEffectsReplay(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	const commands, most = 1500, 400
	rounds := uint64(testenv.Iterations(48, 6))
	seed := testenv.Seed(t)
	changed := map[*Row]int{}
	unchanged := func(yield func(*Row) bool) {
		for i := range testTable.Len() {
			// Scripts and MIGRATE write through other commands.
			if row := testTable.At(i); row.Has(Write) && row.Group != "scripting" && row.Op != OpMigrate && changed[row] == 0 && !yield(row) {
				return
			}
		}
	}
	missing := func() bool {
		for range unchanged {
			return true
		}
		return false
	}
	// Some commands rarely change anything. Extra rounds cover them, and every other one focuses on their families.
	for round := uint64(0); round < rounds || round < most && missing(); round++ {
		var more []redisoracle.Family
		switch {
		case round >= rounds && round%2 == 0:
			for row := range unchanged {
				more = append(more, slices.Repeat(familiesOf[row.Group], 10)...)
			}
		case round%4 >= 2: // with and without concurrent expiry and eviction
			more = streamHeavy
		}
		w := runWorkload(t, seed+round, commands, round%2 == 1, more...)
		w.requireSame("effects", w.replay())
		w.requireSame("bytes", w.replayBytes())
		w.requireSame("copies", w.fullSync())
		for row, n := range w.changed {
			changed[row] += n
		}
	}
	for row := range unchanged {
		t.Errorf("seed %d: no %s changed anything: have internal/test/oracle make it, so that its effects are tested",
			seed, strings.ToUpper(row.FullName()))
	}
}

// The same commands at the same times must emit identical effects.
func TestEffectsAreDeterministic(t *testing.T) {
	seed := testenv.Seed(t)
	for _, disturb := range []bool{false, true} {
		a, b := encode(runWorkload(t, seed, 2000, disturb).sink.effects), encode(runWorkload(t, seed, 2000, disturb).sink.effects)
		if at := firstDifference(a, b); at >= 0 {
			t.Errorf("seed %d: the effects differ at byte %d:\n%.100q\n%.100q", seed, at, a[at:], b[at:])
		}
		if len(a) < 10_000 {
			t.Errorf("seed %d: only %d bytes of effects", seed, len(a))
		}
	}
}

// firstDifference returns the first offset at which a and b differ, or -1.
func firstDifference(a, b []byte) int {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return i
		}
	}
	if len(a) != len(b) {
		return min(len(a), len(b))
	}
	return -1
}
