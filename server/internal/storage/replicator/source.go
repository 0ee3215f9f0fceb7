package replicator

import (
	"bytes"
	"sync"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// source is the keyspace as a stream reads it for full syncs. What belongs to a walk is used under the lock of the slot that is walked.
type source struct {
	ks      *store.Keyspace
	cluster Cluster
	whole   command.Whole

	largeFrom int // see Options

	mu      sync.Mutex            // guards what follows: an effect may be noted yet of a slot whose walk has just been given up for that of another
	slot    uint16                // that is walked
	touched map[touched]keyChange // since the last step, or the beginning
	images  int                   // where the last frame of images begins in what a step has made; -1 = there is none
	large   []*largeKey           // to be sent in pieces, in their order
	args    [2][]byte
	pos     []int // scratch: where an effect's keys stand
}

// touched is a key of the slot that is walked, which an effect was about. A replica that lacks a part of the keys need not come to the same
// end by it: taking a key's last element leaves others there, and what is renamed may not be there at all.
type touched struct {
	db  int
	key string
}

// keyChange says how effects have changed a key. What is later here counts.
type keyChange uint8

const (
	changedAlike keyChange = iota + 1 // a large collection is under way, and its pieces can go on: see command.Pieces.Follows
	changed
	changedByOthers // what it becomes depends on other keys: it must be sent as it is
)

// maxTouched bounds the keys that are kept between two steps of a walk; beyond, the walk begins anew.
const maxTouched = 1 << 16

// An image of the store fits into one of the stream: else this does not compile.
const _ = uint(replication.MaxImage - store.MaxImage)

var (
	swapdbName = []byte("SWAPDB")
	delName    = []byte("DEL")
)

// touch notes what an effect of the slot that is walked is about. Under the slot's lock.
func (f *feed) touch(slot uint16, db int, args [][]byte) {
	row := f.c.node.Table.Lookup(args)
	if row == nil || bytes.EqualFold(args[0], swapdbName) { // as the client has spelt it
		f.sender.Restart(slot)
	} else if !f.source.note(slot, db, row, args) {
		f.sender.Restart(slot)
		f.source.note(slot, db, row, args) // it comes to the copy after that was emptied
	}
}

// note is touch for an effect that exchanges no databases. It reports false where the walk has to begin anew.
func (s *source) note(slot uint16, db int, row *command.Row, args [][]byte) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if row.ApplyFn != nil || s.slot != slot {
		return true // FLUSHDB, FLUSHALL; or it is walked no more
	}
	pos, err := row.KeyPositions(args, s.pos[:0])
	if err != nil || len(s.touched) >= maxTouched {
		return false
	}
	how := changed
	switch {
	case len(pos) > 1:
		how = changedByOthers
	case len(pos) == 1 && s.follows(db, args[pos[0]], row, args):
		how = changedAlike
	}
	for _, i := range pos {
		t := touched{db, string(args[i])}
		s.touched[t] = max(s.touched[t], how)
	}
	if s.pos = pos; cap(pos) > maxKeptPositions {
		s.pos = nil
	}
	return true
}

// maxKeptPositions is for how many keys of an effect a stream keeps room.
const maxKeptPositions = 1024

// Lock implements replication.Source.
func (s *source) Lock(slot uint16) { s.ks.LockSlot(slot) }

// Unlock implements replication.Source.
func (s *source) Unlock(slot uint16) { s.ks.UnlockSlot(slot) }

// Keys implements replication.Source. What effects touch from here on counts: the copy is empty, and they come to it.
func (s *source) Keys(slot uint16) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.slot, s.large = slot, nil
	clear(s.touched)
	return s.ks.SlotLen(slot, 0)
}

// walkStep is how many items a walk looks at before it asks how much they were.
const walkStep = 16

// walkedAll is the cursor of a walk that has been by all keys, and has large ones to send yet. No other has a low bit above the database's.
const walkedAll = store.Databases

// Walk implements replication.Source. A cursor is a hash, whose low bits are clear, and the database in them.
func (s *source) Walk(slot uint16, cursor uint64, dst []byte, budget int) (out []byte, next uint64, done bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.images = -1
	dst = s.settle(slot, dst)
	begin := len(dst)
	db, from := int(cursor%store.Databases), cursor-cursor%store.Databases
	if cursor == walkedAll {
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
			return dst, walkedAll, false
		case len(dst)-begin >= budget || len(s.large) > 0:
			return dst, from | uint64(db), false
		}
		var through bool
		from, through = s.ks.Walk(slot, db, from, walkStep, 0, func(it store.Item) { dst = s.append(dst, slot, db, it) })
		if through {
			db, from = db+1, 0
		}
	}
}

// append appends an item as its image, or as effects that make it anew.
func (s *source) append(dst []byte, slot uint16, db int, it store.Item) []byte {
	if image := it.Image(); image != nil {
		dst, s.images = replication.AppendImage(dst, s.images, slot, db, s.ks.TracksLFU(), image)
		return dst
	}
	if s.isLarge(it) {
		s.later(db, it.Key())
		return dst
	}
	s.whole.Emit(it, func(args [][]byte) {
		dst = replication.AppendEffect(dst, slot, db, args, writeid.ID{}, nil)
	})
	return dst
}

// settle has the replica agree about the keys that effects have touched since the last step.
func (s *source) settle(slot uint16, dst []byte) []byte {
	for t, how := range s.touched {
		key := []byte(t.key)
		switch it := s.ks.Lookup(s.ks.Ref(slot, t.db, key), 0, store.Expired); {
		case !it.Exists():
			s.again(t)
			s.args = [2][]byte{delName, key}
			dst = replication.AppendEffect(dst, slot, t.db, s.args[:], writeid.ID{}, nil)
		case how == changedAlike:
		case s.again(t): // it is sent anew in any case
		case how == changedByOthers:
			dst = s.append(dst, slot, t.db, it)
		}
	}
	clear(s.touched)
	return dst
}
