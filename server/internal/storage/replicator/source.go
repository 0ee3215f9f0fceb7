package replicator

import (
	"bytes"
	"sync"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// source implements replication.Source on the keyspace, for one stream or snapshot.
type source struct {
	ks      *store.Keyspace
	cluster Cluster
	encoder command.KeyEncoder

	largeFrom int // copy of Options.largeFrom

	// mu guards the fields below: an effect on a slot whose scan was abandoned may race with the next slot's scan.
	mu      sync.Mutex
	slot    uint16                   // the slot being scanned
	touched map[touchedKey]keyChange // keys changed since the last call of Scan
	images  int                      // offset of the last Images frame in Scan's output, or -1
	large   []*largeKey              // queue of collections to send in chunks
	args    [2][]byte
	pos     []int // scratch for key positions
}

func (rep *Replicator) newSource() *source {
	return &source{ks: rep.host.Keyspace, largeFrom: rep.opt.largeFrom, cluster: rep.host.Cluster, touched: map[touchedKey]keyChange{}}
}

// touchedKey is a key that an effect changed during a scan. The incomplete replica may get a different result: a
// collection may not become empty there, or the source of a RENAME may be missing.
type touchedKey struct {
	db  int
	key string
}

// keyChange classifies the changes to a key. The highest value wins.
type keyChange uint8

const (
	changedResumable keyChange = iota + 1 // the chunked transfer of the key can continue
	changed
	changedByOthers // the value depends on other keys, so it must be resent
)

// maxTouched limits the keys changed between two calls of Scan. Beyond it, the full sync restarts.
const maxTouched = 1 << 16

// Compile-time check that the largest raw key of the store fits into an Images frame.
const _ = uint(replication.MaxImage - store.MaxImage)

var (
	swapdbName = []byte("SWAPDB")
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
	if row.ApplyFn != nil || s.slot != slot {
		return true // FLUSHALL or FLUSHDB, which name no keys, or the slot is no longer being scanned
	}
	pos, err := row.KeyPositions(args, s.pos[:0])
	if err != nil || len(s.touched) >= maxTouched {
		return false
	}
	how := changed
	switch {
	case len(pos) > 1:
		how = changedByOthers
	case len(pos) == 1 && s.survives(db, args[pos[0]], row, args):
		how = changedResumable
	}
	for _, i := range pos {
		t := touchedKey{db, string(args[i])}
		s.touched[t] = max(s.touched[t], how)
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
	s.slot, s.large = slot, nil
	clear(s.touched)
	return s.ks.SlotLen(slot, 0)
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
	dst = s.reconcile(slot, dst)
	begin := len(dst)
	db, from := int(cursor%store.Databases), cursor-cursor%store.Databases
	if cursor == scannedAll {
		db = store.Databases
	}
	for {
		if len(s.large) > 0 {
			dst = s.sendLarge(slot, dst, max(1, budget-(len(dst)-begin)))
		}
		switch {
		case db == store.Databases && len(s.large) == 0:
			return dst, 0, true
		case db == store.Databases:
			return dst, scannedAll, false
		case len(dst)-begin >= budget || len(s.large) > 0:
			return dst, from | uint64(db), false
		}
		var through bool
		from, through = s.ks.Walk(slot, db, from, scanStep, 0, func(it store.Item) { dst = s.append(dst, slot, db, it) })
		if through {
			db, from = db+1, 0
		}
	}
}

// append encodes a key as its raw bytes in the store, or else as commands. It only queues a large collection.
func (s *source) append(dst []byte, slot uint16, db int, it store.Item) []byte {
	if image := it.Image(); image != nil {
		dst, s.images = replication.AppendImage(dst, s.images, slot, db, s.ks.TracksLFU(), image)
		return dst
	}
	if s.isLarge(it) {
		s.queueLarge(db, it.Key())
		return dst
	}
	s.encoder.Emit(it, func(args [][]byte) {
		dst = replication.AppendEffect(dst, slot, db, args, writeid.ID{}, nil)
	})
	return dst
}

// reconcile appends the corrections that the replica needs for the keys touched since the last step.
func (s *source) reconcile(slot uint16, dst []byte) []byte {
	for t, how := range s.touched {
		key := []byte(t.key)
		switch it := s.ks.Lookup(s.ks.Ref(slot, t.db, key), 0, store.Expired); {
		case !it.Exists():
			s.restartLarge(t)
			s.args = [2][]byte{delName, key}
			dst = replication.AppendEffect(dst, slot, t.db, s.args[:], writeid.ID{}, nil)
		case how == changedResumable:
		case s.restartLarge(t): // a large collection, whose chunked transfer starts over
		case how == changedByOthers:
			dst = s.append(dst, slot, t.db, it)
		}
	}
	clear(s.touched)
	return dst
}
