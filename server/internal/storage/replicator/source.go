package replicator

import (
	"bytes"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// source implements replication.Source on the keyspace, for one stream or snapshot.
type source struct {
	ks      *store.Keyspace
	cluster Cluster
	stream  *outStream // nil for a snapshot
	encoder command.KeyEncoder
	now     func() time.Time

	largeFrom int // copy of Options.largeFrom

	// unmetered counts the bytes that Scan has added to keep up with writes. Like those, they have no rate limit.
	unmetered atomic.Int64

	// mu guards the fields below: an effect on a slot whose scan was abandoned may race with the next slot's scan.
	mu      sync.Mutex
	slot    uint16                   // the slot being scanned
	touched map[touchedKey]keyChange // keys changed since the last call of Scan
	images  int                      // offset of the last Images frame in Scan's output, or -1
	undone  bool                     // some of the effects in touched were rolled back
	large   largeKeys
	access  scanAccess
	pos     []int // scratch for key positions
}

func (rep *Replicator) newSource() *source {
	return &source{
		ks: rep.host.Keyspace, largeFrom: rep.opt.largeFrom, cluster: rep.host.Cluster, now: time.Now,
		encoder: command.KeyEncoder{Table: rep.host.Table}, touched: map[touchedKey]keyChange{},
	}
}

// touchedKey is a key that an effect changed during a scan. The incomplete replica may get a different result: a
// collection may not become empty there, or the source of a RENAME may be missing.
type touchedKey struct {
	db  int
	key string
}

// keyChange describes the effects on a key.
type keyChange struct {
	byOthers bool // the value depends on other keys, so it must be resent
	replaced bool // the effects alone determine the value
}

// maxTouched limits the keys changed between two calls of Scan. Beyond it, the full sync restarts.
const maxTouched = 1 << 16

// Compile-time check that the largest raw key of the store fits into an Images frame.
const _ = uint(replication.MaxImage - store.MaxImage)

var (
	swapdbName = []byte("SWAPDB")
	renameName = []byte("RENAME")
	delName    = []byte("DEL")
)

// touch records the keys of an effect on the slot being scanned. The caller must hold the slot's latch.
func (s *outStream) touch(slot uint16, db int, args [][]byte) {
	row := s.rep.host.Table.Lookup(args)
	if restartsScan(row, args) {
		s.sender.Restart(slot)
	} else if !s.source.record(slot, db, row, args) {
		s.sender.Restart(slot)
		s.source.record(slot, db, row, args) // the replica applies the effect after clearing the slot
	}
}

// restartsScan reports whether an effect may move keys across the cursor.
func restartsScan(row *command.Row, args [][]byte) bool {
	return row == nil || bytes.EqualFold(args[0], swapdbName) // the effect keeps the client's letter case
}

// record adds an effect's keys to touched. It returns false if the scan must restart.
func (s *source) record(slot uint16, db int, row *command.Row, args [][]byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.slot != slot {
		return true // the scan of that slot was abandoned
	}
	if row.ApplyFn != nil { // FLUSHALL or FLUSHDB, which name no keys
		if _, all := command.Flushes(args); s.large.running != nil && (all || s.large.running.db == db) {
			s.large.abandon() // the receiver loses the staging key
		}
		return true
	}
	pos, err := row.KeyPositions(args, s.pos[:0])
	if err != nil || len(s.touched) >= maxTouched {
		return false
	}
	renamesReplaced := row.Edit == command.EditRename && s.touched[touchedKey{db, string(args[1])}].replaced
	for _, i := range pos {
		t := touchedKey{db, string(args[i])}
		how := s.touched[t]
		if len(pos) > 1 {
			how = keyChange{byOthers: true, replaced: renamesReplaced}
		} else if command.OverwritesKey(args) {
			how.replaced = true
		}
		s.touched[t] = how
		s.large.earn(t, args)
	}
	if to, ok := command.MoveDestination(args); ok {
		key := string(args[1])
		s.touched[touchedKey{to, key}] = keyChange{byOthers: true, replaced: s.touched[touchedKey{db, key}].replaced}
	}
	if s.pos = pos; cap(pos) > maxKeptPositions {
		s.pos = nil
	}
	return true
}

// maxKeptPositions is the capacity up to which source.pos is reused.
const maxKeptPositions = 1024

func (s *source) Lock(slot uint16) { s.ks.LockSlot(slot) }

func (s *source) Unlock(slot uint16) { s.ks.UnlockSlot(slot) }

// BeginScan starts tracking touched keys, because the emptied replica receives effects from now on.
func (s *source) BeginScan(slot uint16) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.large.abandon()
	s.slot, s.large = slot, largeKeys{}
	clear(s.touched)
	return s.ks.SlotLen(slot, 0)
}

// close abandons the scan.
func (s *source) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.large.abandon()
}

// scanStep is how many items are visited between checks of the budget.
const scanStep = 16

// scannedAll is the cursor when only large collections remain. No other cursor has this bit set.
const scannedAll = store.Databases

// Scan appends about budget bytes of a slot's keys. The cursor is a key hash whose low bits hold the database.
func (s *source) Scan(slot uint16, cursor uint64, dst []byte, budget int) (out []byte, next uint64, done bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.images = -1
	s.beginAccess()
	dst, next, done = s.scan(slot, cursor, dst, budget)
	return s.endAccess(dst), next, done
}

func (s *source) scan(slot uint16, cursor uint64, dst []byte, budget int) (out []byte, next uint64, done bool) {
	dst = s.resumeLarge(s.reconcile(dst))
	begin := len(dst)
	db, from := int(cursor%store.Databases), cursor-cursor%store.Databases
	if cursor == scannedAll {
		db = store.Databases
	}
	for {
		if len(s.large.queue) > 0 {
			dst = s.sendLarge(dst, max(1, budget-(len(dst)-begin)))
		}
		switch {
		case db == store.Databases && len(s.large.queue) == 0:
			return dst, 0, true
		case db == store.Databases:
			return dst, scannedAll, false
		case len(dst)-begin >= budget || len(s.large.queue) > 0:
			return dst, from | uint64(db), false
		}
		var through bool
		from, through = s.ks.Walk(slot, db, from, scanStep, 0, func(it store.Item) { dst = s.append(dst, db, it) })
		if through {
			db, from = db+1, 0
		}
	}
}

// append encodes a key as its raw bytes in the store, or else as commands. It only queues a large collection.
func (s *source) append(dst []byte, db int, it store.Item) []byte {
	if image := it.Image(); image != nil {
		return s.appendImage(dst, db, image)
	}
	if s.isLarge(it) {
		return s.queueLarge(dst, db, it)
	}
	s.encoder.Emit(it, func(args [][]byte) { dst = s.appendEffect(dst, db, args...) })
	s.noteAccess(db, it)
	return dst
}

func (s *source) lookup(at touchedKey) store.Item {
	return s.ks.Lookup(s.ks.Ref(s.slot, at.db, []byte(at.key)), 0, store.Expired)
}

// reconcile appends the corrections that the replica needs for the keys touched since the last step.
func (s *source) reconcile(dst []byte) []byte {
	for t, how := range s.touched {
		it, queued := s.lookup(t), s.large.dequeue(t)
		if !it.Exists() {
			dst = s.appendEffect(dst, t.db, delName, []byte(t.key))
			continue
		}
		if how.replaced && !s.undone && s.isLarge(it) {
			s.large.markCopied(it)
		}
		if queued || how.byOthers {
			dst = s.append(dst, t.db, it)
		}
	}
	clear(s.touched)
	s.undone = false
	return dst
}
