package executor

import (
	"encoding/binary"
	"iter"
	"math"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/replicator"
)

// syncingReplica is what WAITAOF needs of an outgoing stream. replication.Sender documents the methods.
type syncingReplica interface {
	replicator.Replica
	Durable() uint64
	RequestSync() uint64
}

// SyncToken holds the offsets that a WAITAOF waits for on one primary. The polling node keeps it between polls, so that
// each disk is asked to sync once. It consists of 64-bit words: the epoch of the cluster map, the offset of the
// journal, and two for each node of that map: the offset of the stream to it, and that stream's VerifiedCount.
type SyncToken []byte

const tokenEpoch, tokenJournal, tokenStreams = 0, 1, 2

// MaxSyncToken is the size limit of a SyncToken, in bytes.
const MaxSyncToken = 8 * (tokenStreams + 2*ring.MaxNodes)

func (t SyncToken) get(word int) uint64    { return binary.LittleEndian.Uint64(t[8*word:]) }
func (t SyncToken) set(word int, v uint64) { binary.LittleEndian.PutUint64(t[8*word:], v) }

// Synced implements WAITAOF for those of slots that have their primary here. local says whether this node's journal has
// synced their writes, and least is the lowest number of replicas whose journals have. token is nil at the first poll,
// and then the previous result. It may be changed.
func (e *Executor) Synced(slots iter.Seq[uint16], token SyncToken) (local bool, least int64, next SyncToken) {
	j, m := e.shared.Ownership.Replicator.Journal(), e.view.Map
	if !e.view.Leased || j == nil {
		return false, 0, nil
	}
	if size := 8 * (tokenStreams + 2*len(m.Nodes)); len(token) != size || token.get(tokenEpoch) != m.Epoch {
		token = make(SyncToken, size)
		token.set(tokenEpoch, m.Epoch)
		token.set(tokenJournal, j.Require())
		j.Flush()
	}
	const unknown, synced, unsynced = 0, 1, 2
	state := make([]uint8, len(m.Nodes))
	least, ok := e.leastReplicas(slots, func(slot uint16, i ring.Index, replica replicator.Replica) bool {
		f, ok := replica.(syncingReplica)
		if !ok || !f.Waits(slot) || !f.Live(slot) {
			return false
		}
		if state[i] == unknown {
			if state[i] = unsynced; token.replicaSynced(i, f) && e.shared.JournalOK(m.ID(i)) {
				state[i] = synced
			}
		}
		return state[i] == synced
	})
	if !ok {
		return false, 0, nil
	}
	return j.State() == journal.OK && j.Released() >= token.get(tokenJournal), least, token
}

// replicaSynced reports whether the replica at node i has synced, and asks it to if t has no valid request.
func (t SyncToken) replicaSynced(i ring.Index, f syncingReplica) bool {
	offset, verified := tokenStreams+2*int(i), tokenStreams+2*int(i)+1
	durable := f.Durable()
	// A stream that starts over drops the request, and skips its offset. Its slots are then verified again.
	if count := f.VerifiedCount(); t.get(offset) == 0 || t.get(verified) != count {
		t.set(verified, count)
		t.set(offset, f.RequestSync())
		return false
	}
	return durable >= t.get(offset) && durable != math.MaxUint64 && !f.AnyUnverified()
}
