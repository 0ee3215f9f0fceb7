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

// Which keys are used most.
//
// Each loop looks at one in hotEvery of the keys that its commands name, at random distances so that no pattern of requests escapes, and
// counts them in a sketch of fixed size: Space-Saving (Metwally, Agrawal, El Abbadi, Efficient Computation of Frequent and Top-k Elements
// in Data Streams, 2005). A key that has no place takes that of the least counted one, and its count on top: so a count is never too low,
// and by how much it may be too high is what the key has taken over. All counts decay alike, so their order in the heap stays, and in a
// steady state a count is the key's samples in rateTau.
//
// What is told of a key is the least that it can have been used, and an error: what it took over, twice the deviation of counting
// samples, and what loops that have lost it may have counted.

const (
	hotEvery    = 64  // one in so many uses of keys is looked at
	hotEntries  = 256 // keys that a loop follows: whatever has a 256th of the load is among them
	hotKeyBytes = 128 // of a key that are kept: a longer one is told apart from others by its hash, and shown by its beginning
	hotHeads    = 512 // chains of the table of hashes

	maxHotGap = 2*hotEvery - 2 // keys passed over between two that are looked at: hotEvery-1 on average
)

// hotEntry is one key of a sketch.
type hotEntry struct {
	hash   uint64  // of the whole key and its database
	count  float64 // samples, decayed
	over   float64 // of these, what may be other keys'
	next   int16   // in the chain of its hash: number of the entry, 0 = none
	at     int16   // its place in the heap
	slot   uint16
	db     uint8
	kept   uint8 // bytes of key
	length int   // of the whole key
	key    [hotKeyBytes]byte
}

// hotKeys is a loop's sketch. Entries are numbered from 1.
type hotKeys struct {
	seed    maphash.Seed // the same on all loops
	skip    int          // keys to pass over
	pos     []int        // scratch: positions of a command's keys
	used    int16
	entries [hotEntries + 1]hotEntry
	heads   [hotHeads]int16
	heap    [hotEntries]int16 // numbers of entries: the least count first
	decayed time.Duration     // monotonic: when the counts decayed last
}

func newHotKeys(seed maphash.Seed, now time.Duration) *hotKeys {
	return &hotKeys{seed: seed, skip: rand.IntN(maxHotGap + 1), decayed: now}
}

// access is told of a command that has used n keys.
func (h *hotKeys) access(row *command.Row, args [][]byte, db, n int) {
	if h.skip -= n; h.skip < 0 {
		h.sample(row, args, db, n)
	}
}

// sample counts those of a command's n keys at which the distance has run out.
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
func (h *hotKeys) count(key []byte, db int) {
	hash := maphash.Bytes(h.seed, key) + uint64(db)*0x9e3779b97f4a7c15
	head := &h.heads[hash%hotHeads]
	for i := *head; i != 0; i = h.entries[i].next {
		if e := &h.entries[i]; e.hash == hash {
			e.count++
			h.down(int(e.at))
			return
		}
	}
	e := hotEntry{hash: hash, count: 1, next: *head, slot: ring.SlotOf(key), db: uint8(db), length: len(key)}
	e.kept = uint8(copy(e.key[:], key))
	if h.used < hotEntries {
		h.used++
		h.entries[h.used], *head = e, h.used
		h.up(h.used)
		return
	}
	i := h.heap[0]
	h.unchain(i)
	e.over, e.next = h.entries[i].count, *head // unchain may have changed it
	e.count += e.over
	h.entries[i], *head = e, i
	h.down(0)
}

// unchain takes an entry out of the chain of its hash.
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
		h.place(h.heap[(at-1)/2], at)
		at = (at - 1) / 2
	}
	h.place(i, at)
}

// down takes the entry at a place of the heap, whose count has grown, to where it belongs.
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
		h.place(h.heap[least], at)
		at = least
	}
	h.place(i, at)
}

func (h *hotKeys) place(i int16, at int) { h.heap[at], h.entries[i].at = i, int16(at) }

// decay lets all counts fade, on a tick.
func (h *hotKeys) decay(now time.Duration) {
	if now <= h.decayed { // the clock of a batch is older than what a question has read in it
		return
	}
	by := math.Exp(-(now - h.decayed).Seconds() / rateTau.Seconds())
	h.decayed = now
	for i := range h.used {
		e := &h.entries[i+1]
		e.count *= by
		e.over *= by
	}
}

// least is up to how many samples of a key the sketch may have lost.
func (h *hotKeys) least() float64 {
	if h.used < hotEntries {
		return 0
	}
	return h.entries[h.heap[0]].count
}

// KeyPart is the keys that one loop has seen most.
type KeyPart struct {
	entries []hotEntry
	least   float64
}

// KeyPart answers which keys this loop has seen most.
func (u *Counters) KeyPart() KeyPart {
	u.hot.decay(clock.Mono())
	return KeyPart{slices.Clone(u.hot.entries[1 : u.hot.used+1]), u.hot.least()}
}

// Keys answers up to most of the keys that are used most, the most used first, by what the loops have answered.
func (n *Totals) Keys(parts iter.Seq[KeyPart], most int) []HotKey {
	type sum struct {
		hotEntry
		loops float64 // the sum of least over the loops that know it
	}
	all, least := map[uint64]*sum{}, 0.0
	for part := range parts {
		least += part.least
		for _, e := range part.entries {
			k := all[e.hash]
			if k == nil {
				all[e.hash] = &sum{e, part.least}
				continue
			}
			k.count += e.count
			k.over += e.over
			k.loops += part.least
		}
	}
	age := (clock.Mono() - n.began).Seconds()
	perSample := hotEvery / (rateTau.Seconds() * -math.Expm1(-age/rateTau.Seconds()))
	keys := make([]HotKey, 0, len(all))
	for _, k := range all {
		if sure := k.count - k.over; sure >= minHotSamples {
			keys = append(keys, HotKey{
				Key: append([]byte(nil), k.key[:k.kept]...), Length: k.length, Slot: k.slot, DB: int(k.db), OpsPerSec: sure * perSample,
				// The deviation of a count of independent samples is its root; that they decay makes it smaller yet.
				Error: (k.over + least - k.loops + 2*math.Sqrt(k.count)) * perSample,
			})
		}
	}
	slices.SortFunc(keys, func(a, b HotKey) int {
		return cmp.Or(cmp.Compare(b.OpsPerSec, a.OpsPerSec), slices.Compare(a.Key, b.Key), cmp.Compare(a.DB, b.DB))
	})
	return keys[:min(most, len(keys))]
}

// minHotSamples is how many samples a key must have of its own: of fewer nothing can be said.
const minHotSamples = 2
