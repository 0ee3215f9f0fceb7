package replicator

import (
	"cmp"
	"slices"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// A full sync sends a large collection in chunks, over several steps. Per-member changes may interleave: the replica
// applies them to the members that it has, and gets the others later in their new state. So may list pushes and pops.
// Any other effect restarts the collection.

// largeFrom is the size in bytes from which a collection is sent in chunks.
const largeFrom = 4 << 20

const (
	// largeTries is the number of restarts after which a collection is sent without releasing the latch in between.
	largeTries = 3
	// largeChunk is the approximate chunk size in bytes once largeTries is exceeded.
	largeChunk = 64 << 10
)

// largeKey is a large collection that the scan has reached but not fully sent.
type largeKey struct {
	at     touchedKey
	chunks command.ChunkEncoder
	tries  int
}

func (s *source) isLarge(it store.Item) bool {
	return it.Object() != nil && it.Size() > cmp.Or(s.largeFrom, largeFrom) && command.IsChunkable(it, s.canChunkStreams())
}

// streamChunksLevel is the protocol level from which Redis streams can be sent in chunks.
const streamChunksLevel = 2

func (s *source) canChunkStreams() bool { return supportsLevel(s.cluster, streamChunksLevel) }

func (s *source) queueLarge(db int, key []byte) {
	at := touchedKey{db, string(key)}
	if !s.restartLarge(at) {
		s.large = append(s.large, &largeKey{at: at})
	}
}

// restartLarge restarts the transfer of a key, and reports whether it is a queued large collection.
func (s *source) restartLarge(at touchedKey) bool {
	i := slices.IndexFunc(s.large, func(k *largeKey) bool { return k.at == at })
	if i < 0 {
		return false
	}
	s.large[i].chunks.Restart()
	return true
}

// survives reports whether key is a queued large collection whose transfer can continue after an effect.
func (s *source) survives(db int, key []byte, row *command.Row, args [][]byte) bool {
	i := slices.IndexFunc(s.large, func(k *largeKey) bool { return k.at.db == db && k.at.key == string(key) })
	return i >= 0 && s.large[i].chunks.Follow(row, args)
}

// rolledBack notifies a slot's full syncs and snapshots that effects were rolled back, because list transfers have
// already accounted for them. The caller must hold the slot's latch.
func (rep *Replicator) rolledBack(slot uint16) {
	o := rep.out.Load()
	if o == nil {
		return
	}
	for _, f := range o.streamsOf(slot) {
		if f.sender.Syncing(slot) {
			f.source.rolledBack()
		}
	}
	for _, s := range rep.snapshots.all() {
		if s.copies(slot) {
			s.source.rolledBack()
		}
	}
}

func (s *source) rolledBack() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.large {
		k.chunks.RolledBack()
	}
}

// sendLarge appends about budget bytes of the queued large collections.
func (s *source) sendLarge(slot uint16, dst []byte, budget int) []byte {
	for begin := len(dst); len(s.large) > 0 && len(dst)-begin < budget; {
		k := s.large[0]
		it := s.ks.Lookup(s.ks.Ref(slot, k.at.db, []byte(k.at.key)), 0, store.Expired)
		if !it.Exists() || !command.IsChunkable(it, s.canChunkStreams()) {
			s.large = s.large[1:]
			if it.Exists() {
				dst = s.append(dst, slot, k.at.db, it)
			}
			continue
		}
		if !k.chunks.Continues(it) {
			k.chunks.Restart()
			k.tries++
		}
		done, chunkSize := false, budget
		if k.tries > largeTries {
			chunkSize = largeChunk
		}
		for !done && (len(dst)-begin < budget || k.tries > largeTries) {
			done = k.chunks.Next(it, chunkSize, func(args [][]byte) {
				dst = replication.AppendEffect(dst, slot, k.at.db, args, writeid.ID{}, nil)
			})
		}
		if done {
			s.large = s.large[1:]
		}
	}
	return dst
}
