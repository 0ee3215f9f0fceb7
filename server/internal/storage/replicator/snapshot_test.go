package replicator

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// memorySink is a journal in memory.
type memorySink struct {
	tb      testing.TB
	records []byte
}

func (s *memorySink) Reserve(n int) []byte {
	s.records = slices.Grow(s.records, n)
	return s.records[len(s.records):]
}

func (s *memorySink) Commit(n int)   { s.records = s.records[:len(s.records)+n] }
func (s *memorySink) Fail(why error) { s.tb.Errorf("the journal fails: %v", why) }

// recorded is one side of a syncPair, whose snapshots the test steps.
type recorded struct {
	*memorySink
	name     string
	rep      *Replicator
	recorder *replication.Recorder
	running  *snapshot
	begin    int  // offset in records of the running snapshot
	loadable bool // records begin with a whole snapshot
}

func record(tb testing.TB, name string, rep *Replicator) *recorded {
	sink := &memorySink{tb: tb}
	return &recorded{memorySink: sink, name: name, rep: rep, recorder: rep.Record(sink)}
}

// step begins a snapshot of the slot, or continues it. At its end, step drops the older records and returns true.
func (r *recorded) step(slot uint16) (done bool) {
	if r.running == nil {
		r.running, r.begin = &snapshot{rep: r.rep, recorder: r.recorder, source: r.rep.newSource()}, len(r.records)
		r.running.slot.Store(-1)
		r.rep.snapshots.toggle(r.running)
		r.recorder.BeginSnapshot()
	}
	if _, done, _ = r.running.advance(slot); done {
		r.rep.snapshots.toggle(r.running)
		r.recorder.EndSnapshot()
		r.running, r.records, r.loadable = nil, slices.Delete(r.records, 0, r.begin), true
	}
	return done
}

// emptyLike returns a replicator without a map, for a loader.
func emptyLike(other *Replicator) *Replicator {
	rep, host := New(Options{}), other.host
	host.Keyspace = store.New(store.Options{Hash: ring.HashKey{1, 2}.Func(), Sink: rep})
	rep.Attach(host)
	return rep
}

// load replaces the slot of w in into.
func (w *syncPair) load(into *Replicator, records []byte) (loadErr, slotErr error) {
	into.Unload(w.slot)
	l := into.NewLoader(1, func(slot uint16) bool { return slot == w.slot })
	l.workers[0].ctx.SlotOf = w.ctx.SlotOf
	return l.Load(records), l.Finish()
}

// leasedCluster lets a primary expire keys.
type leasedCluster struct {
	fixedLevelCluster
	m *ring.Map
}

func (c leasedCluster) Map() *ring.Map          { return c.m }
func (leasedCluster) LeaseUntil() time.Duration { return 1 << 62 }

// journalModel runs random work on a syncPair with journals.
type journalModel struct {
	*syncPair
	rng     *rand.Rand
	gen     *oracle.Gen
	sides   [2]*recorded
	loaded  *Replicator
	workers []func()
	nowMs   int64
	number  uint64 // of the last request or transaction
	undo    command.UndoLog

	open     *txn.Txn // nil between transactions
	prepared bool
	before   map[string]string // the primary's keys before it
	decided  []*txn.Txn        // not forgotten yet
	happened map[string]int
}

const modelOrigin = 7

func newJournalModel(t *testing.T, seed uint64) *journalModel {
	m := &journalModel{syncPair: syncPairFrom(t, nil, 2000), rng: rand.New(rand.NewPCG(seed, 1)), happened: map[string]int{}}
	m.gen = oracle.NewGen(seed, oracle.Options{CrossSlot: true, Families: []oracle.Family{
		oracle.Strings, oracle.Keys, oracle.Hashes, oracle.HashTTL, oracle.Lists, oracle.Sets, oracle.Pops, oracle.Zsets, oracle.Geo, oracle.Bits, oracle.HLLs,
		oracle.Streams, oracle.Sort,
	}})
	cluster, _ := m.from.Map()
	cluster.Slots[m.slot].Next = ring.None
	m.from.host.Cluster, m.from.host.Transactions = leasedCluster{fixedLevelCluster{level: retainedLevel}, cluster}, retainedLevel
	m.to.host.Go = func(fn func()) { m.workers = append(m.workers, fn) }
	m.ctx.Dedup, m.nowMs = m.from.NewDedup(nil), time.Now().UnixMilli()
	m.sides, m.loaded = [2]*recorded{record(t, "primary", m.from), record(t, "replica", m.to)}, emptyLike(m.from)
	t.Cleanup(func() {
		for _, rep := range []*Replicator{m.from, m.to, m.loaded} {
			rep.host.Keyspace.Close()
		}
	})
	return m
}

// run runs a command on the primary. Outside a transaction, it may be a forwarded one.
func (m *journalModel) run(args ...[]byte) {
	c := &m.ctx
	if c.Table.CheckError(args) != "" {
		return
	}
	row := c.Table.Lookup(args)
	if c.Request = (command.RequestID{}); m.open == nil && row.Keyed() && m.rng.IntN(4) == 0 {
		m.number++
		c.Request.ID = writeid.ID{Origin: modelOrigin, Number: m.number, Low: max(m.number, 20) - 19}
	}
	if m.nowMs++; row.Keyed() || row.Route == command.AllPrimaries && m.open == nil {
		c.Out, c.Args, c.Now, c.Slot = resp.Writer{Proto: 2}, args, m.nowMs, m.slot
		c.Execute(row)
	}
}

func (m *journalModel) runf(format string, args ...any) {
	m.run(bytes.Fields(fmt.Appendf(nil, format, args...))...)
}

// write changes keys, mostly in ways that matter to a scan.
func (m *journalModel) write() {
	m.ctx.DB = m.rng.IntN(5) / 4
	padding, n := strings.Repeat("v", 400), m.rng.IntN(100)
	large := []string{"list", "set", "zset", "hash", "stream"}[m.rng.IntN(5)]
	switch p := m.rng.IntN(1000); {
	case p < 2:
		m.runf("%s", []string{"FLUSHALL", "FLUSHDB"}[p])
	case p < 6:
		m.runf("SWAPDB 0 1")
	case p < 20:
		m.runf("%s %s %[2]s2", []string{"RENAME", "COPY"}[p%2], large)
	case p < 100:
		m.runf("RENAME fill%d fill%d", n, m.rng.IntN(100))
	case p < 150:
		m.runf("SET short%d 1 PX %d", n%3, 1+n)
		m.runf("INCR short%d", p%3)
	case p < 300:
		m.runf("SET fill%d %s", n, strings.Repeat(padding, 3))
	case p < 320:
		m.runf("%cPOP list", "LR"[p%2])
	case p < 600:
		m.runf([]string{
			"RPUSH list %s%d", "LPUSH list %s%d", "SADD set %s%d", "ZADD zset %[2]d %[1]s%[2]d", "HSET hash %[2]d %[1]s", "XADD stream * %s %d",
			"LREM list 0 %s%d", "SREM set %s%d", "HDEL hash %.0s%d",
		}[p%9], padding, n)
	default:
		m.run(m.gen.Next()...)
	}
}

func (m *journalModel) latched(rep *Replicator, fn func()) {
	rep.host.Keyspace.LockSlot(m.slot)
	defer rep.host.Keyspace.UnlockSlot(m.slot)
	fn()
}

// advanceTxn is moveTxn for a caller of check.
func (m *journalModel) advanceTxn() {
	if m.open == nil {
		m.before = m.contents(m.from)
	}
	m.moveTxn()
}

// moveTxn begins, prepares, suspends or ends a transaction.
func (m *journalModel) moveTxn() {
	log, slot, tx := m.from.Log(), m.slot, m.open
	m.from.host.Keyspace.LockSlot(slot)
	defer m.from.host.Keyspace.UnlockSlot(slot)
	switch p := m.rng.IntN(4); {
	case tx == nil:
		m.number++
		m.open, m.prepared, m.ctx.UndoLog = &txn.Txn{
			ID: txn.ID{Origin: 1, Number: m.number}, Request: writeid.ID{Origin: modelOrigin, Number: m.number, Low: max(m.number, 20) - 19},
			Reply: fmt.Appendf(nil, "+%d", m.number), Locks: []txn.SlotLock{{Slot: slot, Term: 1}},
		}, false, &m.undo
		log.Withhold(slot)
		return
	case !m.prepared && p > 0:
		m.prepared = true
		log.Append(slot, txn.Entry{Kind: txn.EntryPrepare, Txn: tx, Data: log.Withheld(slot)})
		return
	case m.prepared && p == 1:
		if log.Suspend(slot) {
			m.undo.RollbackKeys(&m.ctx, slot)
			m.happened["suspension"]++
		}
		return
	case p == 0:
		m.undo.Rollback(&m.ctx, slot)
		if log.Discard(slot); m.prepared {
			log.Append(slot, txn.Entry{Kind: txn.EntryAbort, Txn: tx, Undo: true})
		}
		m.happened["abort"]++
	default:
		if err := log.Redo(&m.ctx, slot, log.Resume(slot)); err != nil {
			m.t.Fatal(err)
		}
		m.undo.Commit(slot)
		log.Append(slot, txn.Entry{Kind: txn.EntryCommit, Txn: tx})
		m.happened["commit"]++
	}
	if m.open, m.ctx.UndoLog, m.decided = nil, nil, append(m.decided, tx); len(m.decided) > 2 {
		log.Append(slot, txn.Entry{Kind: txn.EntryForget, Txn: m.decided[0]})
		m.decided = m.decided[1:]
	}
}

// preSend sets a long value that the replica has got ahead of the effect, and deletes it or shortens it.
func (m *journalModel) preSend() {
	value, sent := bytes.Repeat([]byte{byte(m.number)}, ZeroCopyMin), false
	p := m.from.PreSend(m.slot, value, len(value), func() { sent = true })
	for i := 0; i < 100 && !sent; i++ {
		m.exchange()
		m.stream.runPreSendCallbacks()
	}
	m.from.loops[0].ShareRequest(value)
	m.run([]byte("SET"), []byte("long"), value)
	m.from.loops[0].ShareRequest(nil)
	p.End()
	m.exchange()
	m.happened["pre-sent value"] += len(p.transfers)
	m.check()
	m.runf("DEL long")
}

func (m *journalModel) forceFullSync() {
	m.latched(m.to, func() { m.to.inbound.Unfollow(m.to.positions.Invalidate(m.slot), m.slot) })
	if _, err := m.stream.sender.Receive(m.receiver.ReportUnfollowed(nil), m.now); err != nil {
		m.t.Fatal(err)
	}
	m.now += time.Minute // ends the backoff
	m.stream.sender.Tick(m.now)
	m.happened["full sync"]++
}

func (m *journalModel) drainBacklog() {
	for len(m.workers) > 0 {
		work := m.workers[0]
		m.workers = m.workers[1:]
		work()
	}
}

func (m *journalModel) step() {
	live := !m.to.positions.Get(m.slot).Partial()
	switch p := m.rng.IntN(1000); {
	case p < 700:
		if m.open == nil || !m.prepared {
			m.write()
		}
	case p < 850:
		m.exchange()
	case p < 900:
		if side := m.sides[p%2]; side.step(m.slot) {
			m.happened["snapshot of the "+side.name]++
			m.check()
		}
	case p < 910, p < 960 && m.open != nil:
		m.advanceTxn()
	case p >= 960 && p < 985:
		m.drainBacklog()
	case p >= 985 && p < 990 && live: // later effects queue behind this empty one
		m.latched(m.to, func() { m.target.push(m.slot, queuedEffect{encoded: []byte{}}) })
		m.happened["backlog"]++
	case p >= 990 && p < 994 && live:
		m.forceFullSync()
	case p >= 994 && p < 999:
		m.check()
	case p == 999 && m.open == nil && m.happened["pre-sent value"] < 2:
		m.preSend()
	}
}

// replicationState describes the position, the transactions and the recent dedup records of the slot.
func (m *journalModel) replicationState(rep *Replicator, inDoubt bool) []string {
	state := []string{fmt.Sprintf("at %v, in doubt: %v", rep.positions.Get(m.slot), inDoubt)}
	for number := max(m.number, 10) - 9; number <= m.number; number++ {
		if reply, a := rep.dedup.Lookup(writeid.ID{Origin: modelOrigin, Number: number}, m.slot); a == replication.Applied {
			state = append(state, fmt.Sprintf("request %d has the reply %q", number, reply))
		}
	}
	// The start of a snapshot has the outcomes, in no particular order.
	sink := &memorySink{tb: m.t}
	r := rep.Record(sink)
	defer r.Stop()
	r.BeginSlot(m.slot, 0, nil)
	frames := sink.records[3:] // after the record's kind and slot come three varints
	for range 3 {
		_, n := binary.Uvarint(frames)
		frames = frames[n:]
	}
	for ; len(frames) > 0; frames = frames[replication.FrameSize(frames):] {
		state = append(state, fmt.Sprintf("frame %q", frames[:replication.FrameSize(frames)]))
	}
	slices.Sort(state)
	return state
}

// check compares what each journal loads with memory.
func (m *journalModel) check() {
	m.t.Helper()
	for _, side := range m.sides {
		rep := side.rep
		if !side.loadable || rep.backlogs.has(m.slot) || rep.positions.Get(m.slot).Partial() {
			continue
		}
		if loadErr, slotErr := m.load(m.loaded, side.records); loadErr != nil || slotErr != nil {
			m.t.Fatalf("loading the %s: %v, %v", side.name, loadErr, slotErr)
		}
		want, inDoubt := m.before, m.prepared
		if rep != m.from || m.open == nil {
			want, inDoubt = m.contents(rep), rep.positions.Busy(m.slot)
		}
		diff := cmp.Diff(m.replicationState(rep, inDoubt), m.replicationState(m.loaded, m.loaded.positions.Busy(m.slot)))
		if got := m.contents(m.loaded); !maps.Equal(want, got) {
			diff += cmp.Diff(want, got)
		}
		if diff != "" {
			m.t.Fatalf("after %v, the %s's journal differs (-memory +loaded):\n%.3000s", m.happened, side.name, diff)
		}
		if m.happened["comparison"]++; inDoubt {
			m.happened["comparison in doubt"]++
		}
	}
}

// A journal loads what memory has, on a primary and on a replica, whatever happens between the steps of its snapshot.
func TestJournalMatchesMemory(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	testenv.SkipUnderRace(t, "one goroutine does it all")
	happened := map[string]int{}
	for seed := range testenv.Seeds(t, testenv.Iterations(100, 2)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := newJournalModel(t, seed)
			for range 5000 {
				m.step()
			}
			if m.drainBacklog(); len(m.target.diverged) > 0 {
				t.Errorf("the replica has diverged: %v", m.target.diverged)
			}
			for what, n := range m.happened {
				happened[what] += n
			}
		})
	}
	if t.Log(happened); len(happened) < 10 {
		t.Error("something never happened")
	}
}

// FuzzLoader loads records into a real keyspace. A slot that loads must be readable.
func FuzzLoader(f *testing.F) {
	w := newSyncPair(f)
	side, log := record(f, "primary", w.from), w.from.Log()
	for _, line := range []string{"SET s v", "RPUSH l a b", "SADD set 1 x", "ZADD z 1 a", "HSET h f v", "XADD x 1-1 f v", "XGROUP CREATE x g 0"} {
		w.mustRun("%s", line)
	}
	for !side.step(w.slot) {
	}
	w.mustRun("RENAME l m")
	tx := &txn.Txn{ID: txn.ID{Origin: 1, Number: 1}, Locks: []txn.SlotLock{{Slot: w.slot, Term: 1}}}
	log.Append(w.slot, txn.Entry{Kind: txn.EntryPrepare, Txn: tx, Data: replication.AppendEffect(nil, w.slot, 0, bytes.Fields([]byte("DEL s")), writeid.ID{}, nil)})
	f.Add(bytes.Clone(side.records))
	log.Append(w.slot, txn.Entry{Kind: txn.EntryCommit, Txn: tx})
	f.Add(side.records)
	into := emptyLike(w.from)
	f.Fuzz(func(t *testing.T, records []byte) {
		if err, _ := w.load(into, records); err != nil && !errors.Is(err, replication.ErrRecord) {
			t.Fatal(err)
		}
		if keys := len(contentsOf(into.host.Keyspace)); keys > 0 && !into.SlotOffer(w.slot).Whole {
			t.Fatalf("an incomplete slot keeps %d keys", keys)
		}
	})
}
