package replicator

import (
	"cmp"
	"slices"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Large collections in a full sync.
//
// Where a walk comes by a large collection, it notes the key, and goes on with it in pieces, a step at a time, as with small keys. Effects that change members,
// each by itself, may come meanwhile, as they may for keys: a member that has been sent is changed at the copy, and one that has not comes later, as it is then.
// So may pushes and pops of a list. After any other effect the collection begins again. One that goes on changing so is read at once in the end.

// largeFrom is the size in bytes from which a collection is sent in pieces.
const largeFrom = 4 << 20

const (
	// largeTries is how often a collection is begun before it is sent without giving back its slot's lock.
	largeTries = 3
	// largePiece is about how many bytes each piece has then; before, a step of the walk is one.
	largePiece = 64 << 10
)

// largeKey is a collection that a walk has come by, and has not sent yet, or not all of it.
type largeKey struct {
	at     touched
	pieces command.Pieces
	tries  int // how often it has been begun
}

// isLarge reports whether an item is sent in pieces.
func (s *source) isLarge(it store.Item) bool {
	return it.Object() != nil && it.Size() > cmp.Or(s.largeFrom, largeFrom) && command.HasPieces(it, s.streams())
}

// streamPieces is the protocol level from which on nodes know the pieces of streams.
const streamPieces = 2

// streams reports whether streams are sent in pieces, too.
func (s *source) streams() bool { return speaks(s.cluster, streamPieces) }

// later notes a large collection.
func (s *source) later(db int, key []byte) {
	at := touched{db, string(key)}
	if !s.again(at) {
		s.large = append(s.large, &largeKey{at: at})
	}
}

// again has a large collection begin anew that has changed, and reports whether there is such a one.
func (s *source) again(at touched) bool {
	i := slices.IndexFunc(s.large, func(k *largeKey) bool { return k.at == at })
	if i < 0 {
		return false
	}
	s.large[i].pieces.Restart()
	return true
}

// follows reports whether an effect is about a large collection that is under way, and whose pieces can go on after it.
func (s *source) follows(db int, key []byte, row *command.Row, args [][]byte) bool {
	i := slices.IndexFunc(s.large, func(k *largeKey) bool { return k.at.db == db && k.at.key == string(key) })
	return i >= 0 && s.large[i].pieces.Follows(row, args)
}

// undone is told that effects on a slot have been taken back, and will not come to its copies. The pieces of a list have counted on them. The caller holds the
// slot's lock.
func (c *Replicator) undone(slot uint16) {
	o := c.out.Load()
	if o == nil {
		return
	}
	for _, f := range o.sets[o.of[slot]] {
		if !f.sender.Syncing(slot) {
			continue
		}
		f.source.mu.Lock()
		for _, k := range f.source.large {
			k.pieces.Undone()
		}
		f.source.mu.Unlock()
	}
}

// sendLarge goes on with the large collections by about budget bytes.
func (s *source) sendLarge(slot uint16, dst []byte, budget int) []byte {
	for begin := len(dst); len(s.large) > 0 && len(dst)-begin < budget; {
		k := s.large[0]
		it := s.ks.Lookup(s.ks.Ref(slot, k.at.db, []byte(k.at.key)), 0, store.Expired)
		if !it.Exists() || !command.HasPieces(it, s.streams()) {
			s.large = s.large[1:]
			if it.Exists() {
				dst = s.append(dst, slot, k.at.db, it)
			}
			continue
		}
		if !k.pieces.Continues(it) {
			k.pieces.Restart()
			k.tries++
		}
		done, piece := false, budget
		if k.tries > largeTries {
			piece = largePiece
		}
		for !done && (len(dst)-begin < budget || k.tries > largeTries) {
			done = k.pieces.Next(it, piece, func(args [][]byte) {
				dst = replication.AppendEffect(dst, slot, k.at.db, args, writeid.ID{}, nil)
			})
		}
		if done {
			s.large = s.large[1:]
		}
	}
	return dst
}
