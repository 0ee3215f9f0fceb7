package store

import (
	"slices"
	"time"
)

// Removing an expired field emits an HDEL effect, or DEL if no field is left. That happens before a hash is changed
// (ExpireFields), and in the background. Each shard keeps its hashes with volatile fields in a heap, ordered by when to
// check them. That time is never later than the first field expiry. It may be earlier if that field was deleted, and
// then the check reschedules the hash. So a hash costs nothing until it is due.
//
// Replicas leave field expiry to their primary, and check such hashes again after fieldExpireRetry.

const (
	fieldExpireStep    = 64   // fields removed per latch hold, and per effect
	fieldExpireHashes  = 64   // hashes with nothing to remove that are checked per latch hold
	fieldExpireRetry   = 1000 // ms until a skipped hash is checked again; this node may be its primary by then
	fieldExpireDivisor = 2    // fields get at most half of ExpireSlice's time
)

// dueHashes are the hashes of a shard that have fields with an expiry.
type dueHashes struct {
	heap    []dueHash // min-heap ordered by dueHash.at
	args    [][]byte  // reused buffer for the arguments of the HDEL effect
	removed uint64    // fields that were removed because they had expired
}

type dueHash struct {
	at     int64  // when to check the hash, unix ms
	object uint32 // handle among the shard's Objects
}

var hdelName = []byte("HDEL")

// ExpireFields removes up to fieldExpireStep expired fields. If all fields have expired, it deletes the key.
func (h *Hash) ExpireFields() {
	if h.t != nil && h.t.soonest() < h.asOf {
		gone := h.ks.expireFields(h.r.Slot, h.r.DB, h.r.Hash, h.it, h.t, h.asOf)
		if t := h.t; !gone && t.due.n == t.Len() && t.due.allBefore(&t.allocator, h.asOf) {
			h.ks.expireHash(h.r.Slot, h.r.DB, h.r.Hash, h.it, t)
			gone = true
		}
		if gone {
			h.setItem(Item{sh: h.it.sh})
		}
	}
}

// expireFields removes up to fieldExpireStep expired fields of t, and reports whether it deleted the key.
func (ks *Keyspace) expireFields(slot uint16, db int, hash uint64, it Item, t *hashTable, now int64) (gone bool) {
	ks.raiseHorizon(slot, min(t.latest, now-1))
	if t.due.n == t.Len() && t.latest < now {
		ks.expireHash(slot, db, hash, it, t)
		return true
	}
	var victims [fieldExpireStep]Item
	n := 0
	p := &t.sh.mu.pool
	for n < fieldExpireStep && t.soonest() < now {
		r := t.due.all(&t.allocator)[0].entry
		t.due.remove(&t.allocator, 0)
		victims[n] = Item{e: entry{p.at(r)}, sh: t.sh, r: r}
		n++
	}
	if n == t.Len() {
		t.syncUsage(Ref{Slot: slot, DB: db})
		ks.expireHash(slot, db, hash, it, t)
		return true
	}
	ks.emitFieldsExpired(slot, db, it, victims[:n]...)
	for _, f := range victims[:n] {
		t.Delete(ks.hash(f.Key()), f)
	}
	t.syncUsage(Ref{Slot: slot, DB: db})
	t.schedule()
	return false
}

// expireHash deletes a hash whose fields have all expired.
func (ks *Keyspace) expireHash(slot uint16, db int, hash uint64, it Item, t *hashTable) {
	t.sh.mu.dueHashes.removed += uint64(t.Len())
	ks.event(EventHash, "hexpired", slot, db, it)
	ks.event(EventGeneric, "del", slot, db, it)
	ks.deleteWithEffect(slot, db, hash, it)
}

// emitFieldsExpired emits the event and the HDEL effect. Call it under the latch, before the fields are freed.
func (ks *Keyspace) emitFieldsExpired(slot uint16, db int, it Item, fields ...Item) {
	x := &it.sh.mu.dueHashes
	x.removed += uint64(len(fields))
	ks.event(EventHash, "hexpired", slot, db, it)
	if ks.sink == nil {
		return
	}
	x.args = append(x.args[:0], hdelName, it.Key())
	for _, f := range fields {
		x.args = append(x.args, f.Key())
	}
	ks.sink.Effect(slot, db, x.args)
	clear(x.args)
}

// CountExpiredFields counts n fields that a command removed by setting a past expiry. The caller must hold the latch.
func (ks *Keyspace) CountExpiredFields(slot uint16, n int) {
	ks.shardOf(slot).mu.dueHashes.removed += uint64(n)
}

// attach records the hash's key and Object handle, and schedules its field expiry. The caller must hold the latch.
func (t *hashTable) attach(r Ref, object uint32) {
	t.slot, t.db, t.hash, t.object = r.Slot, uint8(r.DB), r.Hash, object
	t.heapPos = 0
	t.schedule()
}

// unschedule removes the hash from the shard's expiry heap.
func (t *hashTable) unschedule() {
	if t.heapPos != 0 {
		t.sh.mu.dueHashes.remove(t.sh, int(t.heapPos)-1)
		t.heapPos = 0
	}
}

// schedule updates the shard's expiry heap after the hash's field expiries changed.
func (t *hashTable) schedule() {
	x := &t.sh.mu.dueHashes
	switch at := t.soonest(); {
	case at == never:
		t.unschedule()
	case t.heapPos == 0:
		x.heap = append(x.heap, dueHash{})
		x.sift(t.sh, len(x.heap)-1, dueHash{at, t.object})
	case at < x.heap[t.heapPos-1].at:
		x.sift(t.sh, int(t.heapPos)-1, dueHash{at, t.object})
	}
}

func (x *dueHashes) remove(sh *shard, pos int) {
	last := x.heap[len(x.heap)-1]
	x.heap = x.heap[:len(x.heap)-1]
	if pos < len(x.heap) {
		x.sift(sh, pos, last)
		return
	}
	x.publish(sh)
}

// sift moves the hole at pos up or down, and stores f in it.
func (x *dueHashes) sift(sh *shard, pos int, f dueHash) {
	put := func(pos int, f dueHash) {
		x.heap[pos] = f
		sh.mu.objects.get(f.object).(*hashTable).heapPos = int32(pos + 1)
	}
	for pos > 0 && x.heap[(pos-1)/2].at > f.at {
		put(pos, x.heap[(pos-1)/2])
		pos = (pos - 1) / 2
	}
	for down := 2*pos + 1; down < len(x.heap); down = 2*pos + 1 {
		if down+1 < len(x.heap) && x.heap[down+1].at < x.heap[down].at {
			down++
		}
		if x.heap[down].at >= f.at {
			break
		}
		put(pos, x.heap[down])
		pos = down
	}
	put(pos, f)
	x.publish(sh)
}

// publish stores the next due time for readers that do not hold the latch.
func (x *dueHashes) publish(sh *shard) {
	if len(x.heap) == 0 {
		sh.fieldsDue.Store(never)
		return
	}
	sh.fieldsDue.Store(x.heap[0].at)
}

// expireFieldsSlice removes expired fields in owned slots (nil = all) for about budget, and reports whether work
// remains. The caller must hold the expirer's mutex and no latch.
func (ks *Keyspace) expireFieldsSlice(now int64, budget time.Duration, owned func(slot uint16) bool) (more bool) {
	x := &ks.expirer
	start := time.Now()
	for range Shards {
		sh := &ks.shards[x.fieldShard]
		for sh.fieldsDue.Load() < ks.reclaimClock(now) {
			sh.mu.Lock()
			ks.expireFieldsStep(sh, now, owned, nil)
			sh.mu.Unlock()
			if time.Since(start) >= budget {
				x.fieldShard = (x.fieldShard + 1) % Shards // so that no shard starves
				return true
			}
		}
		x.fieldShard = (x.fieldShard + 1) % Shards
	}
	return false
}

// expireFieldsInCleanup is expireFieldsSlice for one shard, during BeginCleanup. It postpones the hashes of other
// locked slots only until it returns. Otherwise a slot that is always cleaned up second would never find them due.
func (ks *Keyspace) expireFieldsInCleanup(sh *shard, now int64, budget time.Duration) {
	var kept []uint32
	for start := time.Now(); sh.fieldsDue.Load() < now && time.Since(start) < budget; {
		sh.mu.Lock()
		ks.expireFieldsStep(sh, now, nil, &kept)
		sh.mu.Unlock()
	}
	for some := range slices.Chunk(kept, fieldExpireHashes) {
		sh.mu.Lock()
		for _, object := range some {
			// rescheduling any hash is harmless
			if t, ok := sh.mu.objects.get(object).(*hashTable); ok && t.heapPos != 0 {
				t.schedule()
			}
		}
		sh.mu.Unlock()
	}
}

// expireFieldsStep does one step of field expiry in a shard. If kept is not nil, it collects the hashes that were
// postponed because a transaction has locked their slot. The caller must hold the latch.
func (ks *Keyspace) expireFieldsStep(sh *shard, now int64, owned func(slot uint16) bool, kept *[]uint32) {
	x := &sh.mu.dueHashes
	now = ks.reclaimClock(now) // a hold may have begun
	for look := 0; look < fieldExpireHashes && len(x.heap) > 0 && x.heap[0].at < now; look++ {
		t := sh.mu.objects.get(x.heap[0].object).(*hashTable) //nolint:forcetypeassert // the heap holds only hashes
		if soonest := t.soonest(); soonest >= now {
			x.sift(sh, 0, dueHash{soonest, t.object})
			continue
		}
		if owned != nil && !owned(t.slot) || !ks.mayDrop(t.slot) {
			if kept != nil && ks.CleanupBlocked(t.slot) {
				*kept = append(*kept, t.object)
			}
			x.sift(sh, 0, dueHash{now + fieldExpireRetry, t.object})
			continue
		}
		it, db := ks.findHashKey(t)
		if it.r == 0 { // the slot was flushed, and the hash is queued for lazy freeing
			t.unschedule()
			continue
		}
		ks.expireFields(t.slot, db, t.hash, it, t, now)
		return
	}
}

// findHashKey returns the key that holds t, and its database. It searches, because SWAPDB and flushes do not update t.
func (ks *Keyspace) findHashKey(t *hashTable) (it Item, db int) {
	for i := range Databases {
		db = (int(t.db) + i) % Databases
		d := ks.dbs[db].Load()
		if d == nil || d.tables[t.slot].keys == 0 {
			continue
		}
		ks.walk(t.sh, &d.tables[t.slot], t.hash, 1, 0, func(other Item) {
			if o, ok := other.Object().(*hashTable); ok && o == t {
				it = other
			}
		})
		if it.r != 0 {
			t.db = uint8(db)
			return it, db
		}
	}
	return Item{}, 0
}
