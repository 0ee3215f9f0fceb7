package replicator

import (
	"fmt"
	"maps"
	"runtime"
	"strings"
	"testing"
	"weak"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/replication/txn"
)

// mustRun runs a command line on the primary, and fails the test on an error reply.
func (w *syncPair) mustRun(format string, args ...any) {
	w.t.Helper()
	var words [][]byte
	for word := range strings.FieldsSeq(fmt.Sprintf(format, args...)) {
		words = append(words, []byte(word))
	}
	if reply := w.do(words...); len(reply) == 0 || reply[0] == '-' {
		w.t.Fatalf("%.100s: %q", fmt.Sprintf(format, args...), reply)
	}
}

// withBacklog returns a pair whose replica has a backlog of large collections, and the unstarted worker.
func withBacklog(t *testing.T) (w *syncPair, work []func()) {
	t.Helper()
	testenv.SkipUnderRace(t, "it runs on one goroutine")
	w = newSyncPair(t)
	w.to.host.Go = func(fn func()) { work = append(work, fn) }
	w.finish()
	var members, pairs strings.Builder
	for i := range 20_000 {
		name := fmt.Sprintf("%x", [4]uint64{uint64(i) * 0x9e3779b97f4a7c15, uint64(i) * 0xc2b2ae3d27d4eb4f, uint64(i) * 0x165667b19e3779f9, ^uint64(i) * 0xd6e8feb86659fd93})
		name = strings.ReplaceAll(name, " ", "")
		fmt.Fprint(&members, " ", name)
		fmt.Fprint(&pairs, " ", i%100, ".", i, " ", name)
	}
	w.mustRun("SADD set%s", &members)
	w.mustRun("RPUSH list%s", &members)
	w.mustRun("ZADD zset%s", &pairs)
	w.mustRun("HSET hash%s", &pairs)
	w.mustRun("HPEXPIREAT hash 4000000000000 FIELDS 1 1.1")
	w.mustRun("PEXPIREAT zset 5000000000000")
	for _, key := range []string{"set", "list", "zset", "hash"} {
		w.mustRun("COPY %s %s2", key, key)
	}
	w.mustRun("SADD set2 more")
	w.mustRun("LPOP list2")
	w.mustRun("RENAME hash2 hash3")
	w.exchange()
	if sender := w.stream.sender; sender.Acked() < sender.End() || len(work) != 1 || w.to.host.Keyspace.SlotKeys(w.slot) != 4 {
		t.Fatalf("%d of %d bytes are acknowledged, %d workers have begun, and the replica has %d keys", sender.Acked(), sender.End(), len(work), w.to.host.Keyspace.SlotKeys(w.slot))
	}
	return w, work
}

// A slot with a backlog serves no reads. After a promotion, commands and full syncs wait for the backlog.
func TestBacklog(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	w, work := withBacklog(t)
	if by, _ := w.to.Confirmed(w.slot); by != "" {
		t.Error("a replica that is behind may be read")
	}
	next := w.promoted()
	log := w.to.Log()
	for range 10 {
		next.exchange()
	}
	if !log.Unready(w.slot) || !log.Promoting(w.slot) || log.Unready(w.slot+1) || next.stream.sender.Live(w.slot) {
		t.Errorf("commands wait: %v, transactions wait: %v, those of another slot wait: %v, a new replica counts: %v",
			log.Unready(w.slot), log.Promoting(w.slot), log.Unready(w.slot+1), next.stream.sender.Live(w.slot))
	}
	work[0]()
	if log.Unready(w.slot) || log.Promoting(w.slot) || w.to.backlogs.bytes.Load() != 0 {
		t.Fatalf("the slot still waits, and %d bytes are left", w.to.backlogs.bytes.Load())
	}
	next.to.host.Go = func(func()) { t.Error("a full sync has a backlog") }
	next.finish()
	want := w.contents(w.from)
	if got := w.contents(next.to); !maps.Equal(want, got) {
		t.Errorf("the replica of the replica differs; it has %d of %d keys", len(got), len(want))
	}
	if got := w.contents(w.to); !maps.Equal(want, got) {
		t.Errorf("the replica differs; it has %d of %d keys", len(got), len(want))
	}
}

// Clearing a slot drops its backlog, and a backlog beyond the limit makes the slot diverge.
func TestBacklogEnds(t *testing.T) {
	w, work := withBacklog(t)
	w.to.backlogs.bytes.Add(maxBacklogs)
	w.mustRun("SET k v")
	if w.exchange(); w.stream.sender.Live(w.slot) {
		t.Error("the replica counts although it lacks a write")
	}
	w.to.backlogs.bytes.Add(-maxBacklogs)
	w.target.Clear(w.slot)
	work[0]()
	if keys, bytes := w.to.host.Keyspace.SlotKeys(w.slot), w.to.backlogs.bytes.Load(); keys != 0 || bytes != 0 {
		t.Errorf("an emptied replica has %d keys, and %d bytes of effects are kept", keys, bytes)
	}
}

// A replica must refuse an unknown effect before it queues and acknowledges it, or a promotion would lose writes.
func TestBacklogTakesOnlyKnownEffects(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	w, _ := withBacklog(t)
	w.from.host.Keyspace.LockSlot(w.slot)
	w.from.Effect(w.slot, 0, [][]byte{[]byte("OF-A-LATER-VERSION"), []byte("k")})
	w.from.host.Keyspace.UnlockSlot(w.slot)
	if w.exchange(); w.stream.sender.Live(w.slot) {
		t.Error("the replica counts although it will never have a write")
	}
}

// At shutdown, a slot with only a backlog counts as having data, since it may be the last replica.
func TestBacklogCountsAsData(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	w, work := withBacklog(t)
	w.target.Lock(w.slot)
	w.to.host.Keyspace.FlushSlot(w.slot) // as if the collections had come from other slots
	w.target.Unlock(w.slot)
	m, _ := w.from.Map()
	m.Slots[w.slot].InSync = 1
	w.receiver.Closed()
	if !w.to.HasOrphanedReplica(m) || w.to.IsEmpty() {
		t.Errorf("the replica is needed: %v; the node has nothing: %v", w.to.HasOrphanedReplica(m), w.to.IsEmpty())
	}
	w.target.Clear(w.slot)
	work[0]()
	if w.to.HasOrphanedReplica(m) || !w.to.IsEmpty() {
		t.Errorf("an emptied replica is needed: %v; the node has nothing: %v", w.to.HasOrphanedReplica(m), w.to.IsEmpty())
	}
}

// If a queued effect fails, the slot diverges but the other effects are still applied.
func TestBacklogContinuesAfterRejection(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	w, work := withBacklog(t)
	w.mustRun("SET later v")
	w.exchange()
	payload := w.to.backlogs.at(w.slot).effects[0].args[3]
	payload[len(payload)-1]++ // corrupt the checksum
	work[0]()
	got := w.contents(w.to)
	if want := w.contents(w.from); len(got) != len(want) || w.to.backlogs.has(w.slot) || !w.to.positions.Get(w.slot).Partial() {
		t.Errorf("the replica has %d of %d keys, and is at %v", len(got), len(want), w.to.positions.Get(w.slot))
	}
}

// A new primary releases the latch while it builds a large collection from an in-doubt record.
func TestRedoReleasesLatch(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	w, _ := withBacklog(t)
	effect := w.to.backlogs.at(w.slot).effects[0].args
	fresh := newSyncPair(t)
	ks, ctx := fresh.to.host.Keyspace, &fresh.target.ctx
	ks.LockSlot(w.slot)
	ks.TxnLock(w.slot)
	prepared, slotOf := false, ctx.SlotOf
	ctx.SlotOf = func(key []byte) uint16 { // called when the effect is applied
		prepared = ctx.Prepared != nil // prebuilding takes the latch step by step
		return slotOf(key)
	}
	err := fresh.to.Log().Redo(ctx, w.slot, replication.AppendEffect(nil, w.slot, 0, effect, writeid.ID{}, nil))
	keys := ks.SlotKeys(w.slot)
	ks.UnlockSlot(w.slot)
	if err != nil || !prepared || keys != 1 || ctx.Prepared != nil {
		t.Errorf("the collection was made in steps: %v; there are %d keys: %v", prepared, keys, err)
	}
}

// If the backlog of a promoted replica fails, replicas that matched its position must get a full sync.
func TestBacklogFailsAtNewPrimary(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	w, work := withBacklog(t)
	payload := w.to.backlogs.at(w.slot).effects[0].args[3]
	payload[len(payload)-1]++ // corrupt the checksum; lack of memory has the same result
	other, otherWork := withBacklog(t)
	otherWork[0]()

	next := w.promoted()
	next.to.host.Keyspace, next.target.ctx.KS = other.to.host.Keyspace, other.to.host.Keyspace
	next.to.positions.Set(w.slot, other.to.positions.Get(w.slot))
	next.finish() // no sync is possible yet, so the positions are equal
	work[0]()
	next.mustRun("SADD set2 later")
	next.finish()
	want, got := w.contents(next.from), w.contents(next.to)
	if !maps.Equal(want, got) {
		t.Errorf("the replica is live, but differs: set2 takes %d bytes at the primary, and %d at the replica", len(want["0 set2"]), len(got["0 set2"]))
	}
}

// The effects queued behind a large collection are limited by Options.Buffer.
func TestBacklogIsBounded(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	w, _ := withBacklog(t)
	const size = 128 << 10
	w.to.opt.Buffer = 20 * size
	before, value := w.to.backlogs.bytes.Load(), strings.Repeat("v", size)
	for i := 1; w.stream.sender.Live(w.slot); i++ {
		w.mustRun("SET k %s", value)
		w.exchange()
		if grown := w.to.backlogs.bytes.Load() - before; grown > 20*size || i > 20 || i < 19 && !w.stream.sender.Live(w.slot) {
			t.Fatalf("after %d writes the backlog has grown by %d bytes, and the replica counts: %v", i, grown, w.stream.sender.Live(w.slot))
		}
	}
}

// The limit may refuse a prepare record on arrival, but never after it was acknowledged.
func TestBacklogKeepsWhatIsAcknowledged(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	w, work := withBacklog(t)
	w.from.host.Cluster, w.from.host.Transactions = fixedLevelCluster{level: 6}, 6
	log := w.from.Log()
	part := func(number uint64) *txn.Txn {
		tx := &txn.Txn{ID: txn.ID{Origin: 1, Number: number}, Locks: []txn.SlotLock{{Slot: w.slot, Term: 1}}}
		log.Withhold(w.slot)
		w.mustRun("SET part%d v", number)
		log.Append(w.slot, txn.Entry{Kind: txn.EntryPrepare, Txn: tx, Data: log.Withheld(w.slot)})
		w.exchange()
		return tx
	}
	tx := part(1)
	w.to.opt.Buffer = 1
	log.Append(w.slot, txn.Entry{Kind: txn.EntryCommit, Txn: tx})
	if w.exchange(); !w.stream.sender.Live(w.slot) {
		t.Fatal("an acknowledged prepare record has cost the replica")
	}
	if part(2); w.stream.sender.Live(w.slot) {
		t.Error("a part beyond the bound was taken")
	}
	work[0]()
	if _, has := w.contents(w.to)["0 part1"]; !has {
		t.Error("the replica lacks the acknowledged prepare record")
	}
}

// A long prepare record stays in its receive buffer, because copying would stall the loop. A reusable buffer is copied
// once.
func TestLongPrepareRecordIsNotCopied(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	for _, gathered := range []bool{true, false} {
		w, work := withBacklog(t)
		w.from.host.Cluster, w.from.host.Transactions = fixedLevelCluster{level: 6}, 6
		log := w.from.Log()
		tx := &txn.Txn{ID: txn.ID{Origin: 1, Number: 1}, Locks: []txn.SlotLock{{Slot: w.slot, Term: 1}}}
		log.Withhold(w.slot)
		w.mustRun("COPY zset zset3")
		log.Append(w.slot, txn.Entry{Kind: txn.EntryPrepare, Txn: tx, Data: log.Withheld(w.slot)})
		log.Append(w.slot, txn.Entry{Kind: txn.EntryCommit, Txn: tx})
		var came []byte
		for w.stream.sender.Pending() > 0 {
			came = append(came, w.stream.sender.Take(nil, 1<<20)...)
		}
		if gathered {
			w.target.immutable = came
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		rest, _, err := w.receiver.Receive(came, nil, w.now)
		runtime.ReadMemStats(&after)
		if err != nil || len(rest) > 0 || len(came) < ZeroCopyMin {
			t.Fatalf("%d of %d bytes are left: %v", len(rest), len(came), err)
		}
		if copies := int(after.TotalAlloc-before.TotalAlloc) / len(came); gathered && copies > 0 || copies > 1 {
			t.Errorf("gathered: %v; the part was copied %d times", gathered, copies)
		}
		if !gathered {
			clear(came)
		}
		work[0]()
		if want, got := w.contents(w.from), w.contents(w.to); !maps.Equal(want, got) {
			t.Errorf("gathered: %v; the replica differs; it has %d of %d keys", gathered, len(got), len(want))
		}
	}
}

// The empty prepare record of a slot that was only read must not pin the receive buffer.
func TestEmptyPrepareRecordPinsNoBuffer(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	w, _ := withBacklog(t)
	w.from.host.Cluster, w.from.host.Transactions = fixedLevelCluster{level: 6}, 6
	tx := &txn.Txn{ID: txn.ID{Origin: 1, Number: 1}, Locks: []txn.SlotLock{{Slot: w.slot, Term: 1}}}
	w.from.Log().Append(w.slot, txn.Entry{Kind: txn.EntryPrepare, Txn: tx})
	came := w.stream.sender.Take(make([]byte, 0, ZeroCopyMin), ZeroCopyMin)
	buffer := weak.Make(&came[0])
	if rest, _, err := w.receiver.Receive(came, nil, w.now); err != nil || len(rest) > 0 {
		t.Fatalf("%d bytes are left: %v", len(rest), err)
	}
	runtime.GC()
	if buffer.Value() != nil {
		t.Error("the buffer is still in memory")
	}
	runtime.KeepAlive(w)
}

// A replica acknowledges a long removal at once, and leaves most of it to a worker.
func TestLongRemovalIsQueued(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs on one goroutine")
	var pairs strings.Builder
	for i := range 20_000 {
		fmt.Fprint(&pairs, " ", i, " m", i)
	}
	for fill, remove := range map[string]string{"SADD": "SPOP k 17000", "ZADD": "ZREMRANGEBYSCORE k 5 17000"} {
		var work []func()
		w := newSyncPair(t)
		w.to.host.Go = func(fn func()) { work = append(work, fn) }
		w.finish()
		w.ctx.Dedup = w.from.NewDedup(nil) // groups the effects of a command
		w.mustRun("%s k%s", fill, &pairs)
		w.mustRun("%s", remove)
		w.exchange()
		if sender := w.stream.sender; sender.Acked() < sender.End() || len(work) != 1 {
			t.Fatalf("%s: %d of %d bytes are acknowledged, and %d workers have begun", remove, sender.Acked(), sender.End(), len(work))
		}
		if work[0](); !maps.Equal(w.contents(w.from), w.contents(w.to)) || w.to.backlogs.bytes.Load() != 0 {
			t.Errorf("%s: the replica differs, or %d bytes are left", remove, w.to.backlogs.bytes.Load())
		}
	}
}

// The write that starts a backlog may exceed the replica buffer, as it may on the primary.
func TestLongRemovalExceedsBuffer(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs on one goroutine")
	var members strings.Builder
	for i := range 20_000 {
		fmt.Fprint(&members, " m", i)
	}
	w := newSyncPair(t)
	w.to.host.Go, w.to.opt.Buffer = func(func()) {}, 1000
	w.finish()
	w.ctx.Dedup = w.from.NewDedup(nil) // groups the effects of a command
	w.mustRun("SADD k%s", &members)
	w.mustRun("SPOP k 17000")
	w.mustRun("SET later v")
	if w.exchange(); !w.stream.sender.Live(w.slot) {
		t.Error("the replica needs a full sync")
	}
}
