package command

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	redisoracle "github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// keyID identifies a key, and keyState is its contents.
type (
	keyID struct {
		Slot uint16
		DB   int
		Key  string
	}
	keyState struct {
		Type     store.Type
		Encoding store.Encoding
		Value    string
		ExpireAt int64 // unix ms
	}
)

// dump returns the contents of a keyspace.
func dump(ks *store.Keyspace) map[keyID]keyState {
	all := map[keyID]keyState{}
	for slot := ks.NextNonEmpty(0); slot < store.Slots; slot = ks.NextNonEmpty(slot + 1) {
		for db := range store.Databases {
			if ks.SlotLen(uint16(slot), db) == 0 {
				continue
			}
			ks.LockSlot(uint16(slot))
			ks.Walk(uint16(slot), db, 0, 1<<30, 0, func(it store.Item) {
				all[keyID{uint16(slot), db, string(it.Key())}] = keyState{it.Type(), it.Encoding(), contents(it), it.ExpireAt()}
			})
			ks.UnlockSlot(uint16(slot))
		}
	}
	return all
}

// contents returns a canonical text form of a value.
func contents(it store.Item) string {
	if !it.HasLargeEncoding() {
		return string(it.Value())
	}
	return objectContents[it.Type()](it)
}

// withLength makes text unambiguous in a list. It costs much less than quoting.
func withLength(text []byte) string { return strconv.Itoa(len(text)) + ":" + string(text) }

// objectContents implements contents for large collections.
var objectContents = map[store.Type]func(store.Item) string{
	store.TypeList:   listContents,
	store.TypeHash:   hashContents,
	store.TypeSet:    setContents,
	store.TypeZset:   zsetContents,
	store.TypeStream: streamContents,
}

// workload runs random commands on a primary while time advances, and checks a replica against it.
type workload struct {
	tb          testing.TB
	seed        uint64
	rnd         *rand.Rand
	gen         *redisoracle.Gen
	cl          *cluster
	ctx         *Ctx
	sink        *recorder
	follower    *Ctx               // a replica that applies each effect after its command
	applied     int                // number of effects applied to follower
	state       map[keyID]keyState // after the last command
	running     [][]byte           // the current command
	evicted     int                // keys evicted during the current command
	changed     map[*Row]int       // how many commands of each row changed something
	rareFlushes bool               // flush rarely, so that complex values can build up
}

// runWorkload runs random commands. With disturb, keys expire and are evicted mid-command. Families in more are
// generated more often, and imply rareFlushes.
func runWorkload(tb testing.TB, seed uint64, commands int, disturb bool, more ...redisoracle.Family) *workload {
	tb.Helper()
	cl := newCluster(1)
	w := &workload{
		tb: tb, seed: seed, rnd: rand.New(rand.NewPCG(seed, 1)), cl: cl, ctx: cl.nodes[0], sink: cl.sinks[0], follower: replica(1),
		gen: redisoracle.NewGen(seed, redisoracle.Options{CrossSlot: true, Families: append(more,
			redisoracle.Strings, redisoracle.Strings, redisoracle.Keys, redisoracle.Keys, redisoracle.Database,
			redisoracle.Redis8, redisoracle.Valkey9, redisoracle.JSON, redisoracle.Bloom,
			redisoracle.Hashes, redisoracle.HashTTL, redisoracle.Lists, redisoracle.Sets, redisoracle.Pops, redisoracle.Streams8,
			redisoracle.Zsets, redisoracle.Geo, redisoracle.Bits, redisoracle.HLLs, redisoracle.Streams, redisoracle.StreamClock, redisoracle.Sort,
		)}),
		state: map[keyID]keyState{}, changed: map[*Row]int{}, rareFlushes: len(more) > 0,
	}
	w.ctx.KS = newKeyspace(store.Options{Hash: testHash, Sink: w.sink, Random: rand.New(rand.NewPCG(seed, 2))})
	if disturb {
		w.sink.after = w.evict
		w.ctx.Owned = func(uint16) bool {
			w.expireInBetween()
			return true
		}
	}
	for range commands {
		w.step()
	}
	return w
}

// step advances the clock, runs one command, and checks that its effects match its changes.
func (w *workload) step() {
	switch w.rnd.IntN(200) {
	case 0:
		w.cl.now += 40_000_000_000 // over a year, so that distant expiries pass too
	case 1, 2, 3, 4, 5, 6, 7, 8, 9:
		w.cl.now += w.rnd.Int64N(2000)
	case 10, 11, 12, 13, 14, 15, 16, 17, 18, 19:
		w.expireSlice(w.cl.now)
		w.state = dump(w.ctx.KS)
	default:
		w.cl.now += w.rnd.Int64N(3)
	}
	w.cl.db = w.database()
	args := w.gen.Next()
	if !w.rareFlushes && w.rnd.IntN(4) == 0 {
		args = w.extra()
	}
	expired, mark := w.ctx.KS.Stats().Expired, len(w.sink.effects)
	args = w.vary(args)

	w.running, w.evicted = args, 0
	w.cl.do(args...)
	w.running = nil

	effects := w.sink.effects[mark:]
	own := len(effects) - w.evicted - int(w.ctx.KS.Stats().Expired-expired)
	state := dump(w.ctx.KS)
	row := testTable.Lookup(args)
	switch differs := !maps.Equal(w.state, state); {
	case differs && len(effects) == 0:
		w.tb.Fatalf("seed %d: %s changed something and has no effect:\n%s", w.seed, redisoracle.Show(args), cmp.Diff(w.state, state))
	case own > 0 && (row == nil || !row.Has(Write) && row.Name != "pfcount"):
		w.tb.Fatalf("seed %d: %s wrote %v", w.seed, redisoracle.Show(args), effects)
	case differs && own > 0:
		w.changed[row]++
	}
	w.state = state
	if w.applied == len(w.sink.effects) {
		return // neither side has changed
	}
	for _, e := range w.sink.effects[w.applied:] {
		w.apply(w.follower, e.slot, e.db, e.args)
	}
	w.applied = len(w.sink.effects)
	if got := dump(w.follower.KS); !maps.Equal(state, got) {
		w.tb.Fatalf("seed %d: after %s a replica differs (-primary +replica):\n%s\n%v", w.seed, redisoracle.Show(args),
			cmp.Diff(state, got), effects)
	}
}

// database picks one of a few databases, so that commands often share keys.
func (w *workload) database() int { return []int{0, 0, 1, 2, 15}[w.rnd.IntN(5)] }

// extra returns commands that the generator rarely or never produces, such as short TTLs and whole-database writes.
func (w *workload) extra() [][]byte {
	key := w.gen.Keys()[w.rnd.IntN(len(w.gen.Keys()))]
	value := strconv.Itoa(w.rnd.IntN(100))
	ms, sec := 1+w.rnd.Int64N(3000), 1+w.rnd.Int64N(3)
	var words []any
	switch w.rnd.IntN(36) {
	case 32, 33, 34, 35:
		words = w.streamEdgeCase()
	case 0, 1:
		words = []any{"SET", key, value, "PX", ms}
	case 2, 3:
		words = []any{"SET", key, value, "EX", sec}
	case 4, 5:
		words = []any{"SET", key, value, "PXAT", w.cl.now + ms - 500}
	case 6, 7:
		words = []any{"SET", key, value, "EXAT", w.cl.now/1000 + sec}
	case 8, 9:
		words = []any{"PSETEX", key, ms, value}
	case 10, 11:
		words = []any{"SETEX", key, sec, value}
	case 12, 13:
		words = []any{"GETEX", key, "PX", ms}
	case 14, 15:
		words = []any{"GETEX", key, "PXAT", w.cl.now + ms - 500}
	case 16, 17:
		words = []any{"PEXPIRE", key, ms - 100}
	case 18, 19:
		words = []any{"EXPIRE", key, sec - 1}
	case 20, 21:
		words = []any{"PEXPIREAT", key, w.cl.now + ms - 500}
	case 22, 23:
		words = []any{"EXPIREAT", key, w.cl.now/1000 + sec - 1}
	case 24:
		words = []any{[]string{"FLUSHDB", "FLUSHALL"}[w.rnd.IntN(2)]}
	case 26, 27, 28, 29:
		words = w.blocking(key)
	case 25:
		words = []any{"MOVE", key, w.database()}
	default:
		words = []any{"SWAPDB", w.database(), w.database()}
	}
	args := make([][]byte, len(words))
	for i, word := range words {
		args[i] = fmt.Append(nil, word)
	}
	return args
}

// streamEdgeCase returns a command that leads to maximal counters, or to a last ID below deleted entries.
func (w *workload) streamEdgeCase() []any {
	const most = "9223372036854775807"
	key, id := []string{"{odd}1", "{odd}2"}[w.rnd.IntN(2)], fmt.Sprint(1+w.rnd.IntN(30), "-0")
	return [][]any{
		{"XADD", key, id, "f", w.rnd.IntN(3)},
		{"XADD", key, id, "g", "v"},
		{"XADD", key, "*", "f", "v"},
		{"XDEL", key, id},
		{"XTRIM", key, "MINID", "=", id},
		{"XTRIM", key, "MAXLEN", "=", "1"},
		{"XSETID", key, id},
		{"XSETID", key, id},
		{"XSETID", key, id, "ENTRIESADDED", most},
		{"XGROUP", "CREATE", key, "g", "0", "MKSTREAM", "ENTRIESREAD", most},
		{"XGROUP", "SETID", key, "g", "0", "ENTRIESREAD", most},
		{"XREADGROUP", "GROUP", "g", "c", "STREAMS", key, ">"},
		{"XREADGROUP", "GROUP", "g", "c", "STREAMS", key, "0"},
		{"XCLAIM", key, "g", "d", "0", id, "RETRYCOUNT", most},
		{"XAUTOCLAIM", key, "g", "c", "0", "0"},
		{"COPY", key, "{odd}3", "REPLACE"},
		{"RENAME", key, "elsewhere"},
		{"COPY", "elsewhere", key, "REPLACE"},
	}[w.rnd.IntN(18)]
}

// expireSlice runs active expiry.
func (w *workload) expireSlice(now int64) {
	after := w.sink.after
	w.sink.after = nil // no command is running, so do not evict
	w.ctx.KS.ExpireSlice(now, time.Hour, nil)
	w.sink.after = after
}

// expireInBetween simulates active expiry between the slots of a keyspace-wide write, while no latch is held. It skips
// reads, because RANDOMKEY's own randomness would make runs irreproducible.
func (w *workload) expireInBetween() {
	if w.running != nil && testTable.Lookup(w.running).Has(Write) && w.rnd.IntN(8) == 0 {
		w.expireSlice(w.cl.now + w.rnd.Int64N(100))
	}
}

// evict sometimes evicts a key that the current command does not name. It runs after an effect, under the slot's latch.
func (w *workload) evict(slot uint16) {
	if w.running == nil || w.rnd.IntN(3) > 0 {
		return
	}
	w.sink.after = nil
	defer func() { w.sink.after = w.evict }()
	db := w.rnd.IntN(3)
	var victims [][]byte
	w.ctx.KS.Walk(slot, db, 0, 1<<30, 0, func(it store.Item) {
		if !slices.ContainsFunc(w.running, func(arg []byte) bool { return bytes.Equal(arg, it.Key()) }) {
			victims = append(victims, bytes.Clone(it.Key()))
		}
	})
	if len(victims) == 0 {
		return
	}
	r := w.ctx.KS.Ref(slot, db, victims[w.rnd.IntN(len(victims))])
	w.ctx.KS.Delete(r, w.ctx.KS.Lookup(r, w.cl.now, store.Expired))
	w.ctx.KS.Effect(slot, db, [][]byte{delName, r.Key()})
	w.evicted++
}

// vary turns about every other RESTORE into RESTORE-ASKING.
func (w *workload) vary(args [][]byte) [][]byte {
	if len(w.sink.effects)%2 == 1 && IsWord(args[0], "restore") {
		args[0] = []byte("restore-asking")
	}
	return args
}
