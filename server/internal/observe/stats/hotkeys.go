package stats

import (
	"cmp"
	"hash/maphash"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Hot key detection. Each event loop samples key accesses at random intervals, so that periodic patterns are not
// missed, and counts them in a Space-Saving sketch (Metwally, Agrawal, El Abbadi: Efficient Computation of Frequent and
// Top-k Elements in Data Streams, 2005). A new key replaces the least counted one and inherits its count, so a count is
// never too low, and too high by at most the inherited part. All counts decay by the same factor, which preserves the
// heap order. In steady state, a count is the key's samples per rateTau.
//
// A key is reported with a lower bound and an error. The error is the inherited count, plus two standard deviations of
// the sampling, plus what event loops that evicted the key may have counted.

const (
	hotEvery    = 64  // one key access in hotEvery is sampled
	hotEntries  = 256 // keys tracked per event loop; includes any key with 1/256 of the load
	hotKeyBytes = 128 // bytes stored of each key; longer keys are distinguished by hash
	hotHeads    = 512 // hash table buckets

	maxHotGap = 2*hotEvery - 2 // most keys skipped between samples; the mean is hotEvery-1
)

type hotEntry struct {
	hash      uint64  // hash of the full key and its database
	count     float64 // number of sampled accesses, with exponential decay
	overcount float64 // part of count inherited from evicted keys
	next      int16   // next entry in the hash chain; 0 = none
	heapIndex int16
	slot      uint16
	db        uint8
	prefixLen uint8 // bytes used in key
	length    int   // length of the full key
	key       [hotKeyBytes]byte
}

// hotKeys is a loop's sketch. Entries are numbered from 1.
type hotKeys struct {
	seed    maphash.Seed // shared by all event loops, so that their sketches can be merged by hash
	skip    int          // keys to skip before the next sample
	pos     []int        // scratch: positions of a command's keys
	used    int16
	entries [hotEntries + 1]hotEntry
	heads   [hotHeads]int16
	heap    [hotEntries]int16 // min-heap of entry numbers, by count
	decayed time.Duration     // monotonic time of the last decay
}

func newHotKeys(seed maphash.Seed, now time.Duration) *hotKeys {
	return &hotKeys{seed: seed, skip: rand.IntN(maxHotGap + 1), decayed: now}
}

// access records that a command accessed n keys.
func (h *hotKeys) access(row *command.Row, args [][]byte, db, n int) {
	if h.skip -= n; h.skip < 0 {
		h.sample(row, args, db, n)
	}
}

// sample counts those of the command's n keys that fall on a sampling point.
func (h *hotKeys) sample(row *command.Row, args [][]byte, db, n int) {
	pos, err := row.KeyPositions(args, h.pos[:0])
	if cap(pos) <= hotEntries {
		h.pos = pos[:0]
	}
	for ; h.skip < 0; h.skip += 1 + rand.IntN(maxHotGap+1) {
		if i := n + h.skip; err == nil && i < len(pos) {
			h.count(args[pos[i]], db)
		}
	}
}

// count adds a sample of a key.
func (h *hotKeys) count(key []byte, db int) { h.add(key, db, 1) }

// add adds weight to the count of a key, and returns the number of its entry.
func (h *hotKeys) add(key []byte, db int, weight float64) (entry int16, isNew bool) {
	hash := maphash.Bytes(h.seed, key) + uint64(db)*0x9e3779b97f4a7c15
	head := &h.heads[hash%hotHeads]
	for i := *head; i != 0; i = h.entries[i].next {
		if e := &h.entries[i]; e.hash == hash {
			e.count += weight
			h.down(int(e.heapIndex))
			return i, false
		}
	}
	e := hotEntry{hash: hash, count: weight, next: *head, slot: ring.SlotOf(key), db: uint8(db), length: len(key)}
	e.prefixLen = uint8(copy(e.key[:], key))
	if h.used < hotEntries {
		h.used++
		h.entries[h.used], *head = e, h.used
		h.up(h.used)
		return h.used, true
	}
	i := h.heap[0]
	h.unchain(i)
	e.overcount, e.next = h.entries[i].count, *head // unchain may have changed *head
	e.count += e.overcount
	h.entries[i], *head = e, i
	h.down(0)
	return i, true
}

// unchain removes entry i from its hash chain.
func (h *hotKeys) unchain(i int16) {
	p := &h.heads[h.entries[i].hash%hotHeads]
	for *p != i {
		p = &h.entries[*p].next
	}
	*p = h.entries[i].next
}

// up puts a new entry into the heap.
func (h *hotKeys) up(i int16) {
	at := int(h.used) - 1
	for at > 0 && h.entries[h.heap[(at-1)/2]].count > h.entries[i].count {
		h.setHeap(h.heap[(at-1)/2], at)
		at = (at - 1) / 2
	}
	h.setHeap(i, at)
}

// down restores the heap order after the count of the entry in h.heap[at] has grown.
func (h *hotKeys) down(at int) {
	i := h.heap[at]
	for {
		least := 2*at + 1
		if least >= int(h.used) {
			break
		}
		if right := least + 1; right < int(h.used) && h.entries[h.heap[right]].count < h.entries[h.heap[least]].count {
			least = right
		}
		if h.entries[h.heap[least]].count >= h.entries[i].count {
			break
		}
		h.setHeap(h.heap[least], at)
		at = least
	}
	h.setHeap(i, at)
}

func (h *hotKeys) setHeap(i int16, at int) { h.heap[at], h.entries[i].heapIndex = i, int16(at) }

// decay applies exponential decay to all counts.
func (h *hotKeys) decay(now time.Duration) {
	if now <= h.decayed { // the batch's cached time can be older than a query's clock reading
		return
	}
	by := math.Exp(-(now - h.decayed).Seconds() / rateTau.Seconds())
	h.decayed = now
	for i := range h.used {
		e := &h.entries[i+1]
		e.count *= by
		e.overcount *= by
	}
}

// minCount returns an upper bound on the count of any key that is not in the sketch.
func (h *hotKeys) minCount() float64 {
	if h.used < hotEntries {
		return 0
	}
	return h.entries[h.heap[0]].count
}

// LoopHotKeys is a copy of one event loop's sketch.
type LoopHotKeys struct {
	entries  []hotEntry
	minCount float64
}

// HotKeys returns a copy of this event loop's sketch.
func (u *Counters) HotKeys() LoopHotKeys {
	u.hot.decay(clock.Mono())
	return LoopHotKeys{slices.Clone(u.hot.entries[1 : u.hot.used+1]), u.hot.minCount()}
}

// HotKeys merges the event loops' sketches and returns up to limit keys, hottest first.
func (n *Totals) HotKeys(parts iter.Seq[LoopHotKeys], limit int) []HotKey {
	type sum struct {
		hotEntry
		loops float64 // sum of minCount over the sketches that contain the key
	}
	all, least := map[uint64]*sum{}, 0.0
	for part := range parts {
		least += part.minCount
		for _, e := range part.entries {
			k := all[e.hash]
			if k == nil {
				all[e.hash] = &sum{e, part.minCount}
				continue
			}
			k.count += e.count
			k.overcount += e.overcount
			k.loops += part.minCount
		}
	}
	age := (clock.Mono() - n.started).Seconds()
	perSample := hotEvery / (rateTau.Seconds() * -math.Expm1(-age/rateTau.Seconds()))
	keys := make([]HotKey, 0, len(all))
	for _, k := range all {
		if lowerBound := k.count - k.overcount; lowerBound >= minHotSamples {
			keys = append(keys, HotKey{
				Key: append([]byte(nil), k.key[:k.prefixLen]...), Length: k.length, Slot: k.slot, DB: int(k.db), OpsPerSec: lowerBound * perSample,
				// The standard deviation of a sample count is its square root; decay only lowers it.
				Error: (k.overcount + least - k.loops + 2*math.Sqrt(k.count)) * perSample,
			})
		}
	}
	slices.SortFunc(keys, func(a, b HotKey) int {
		return cmp.Or(cmp.Compare(b.OpsPerSec, a.OpsPerSec), slices.Compare(a.Key, b.Key), cmp.Compare(a.DB, b.DB))
	})
	return keys[:min(limit, len(keys))]
}

// minHotSamples is how many samples, excluding inherited ones, a key needs to be reported.
const minHotSamples = 2
