package store

import "github.com/ringcache/ringcache/internal/slots"

// Bounds of one estimate of the mean TTL. It samples on demand, so that writes keep no sum.
const (
	ttlSlots      = 64  // approximate number of slots sampled
	ttlKeys       = 8   // volatile keys wanted per slot
	ttlMaxScanned = 256 // maximum keys scanned per slot
)

// MeanTTL estimates the mean TTL, in ms, of the volatile keys of one database in the given slots. volatile is their
// number, from [Keyspace.VolatileIn]. The caller must hold no latch.
func (ks *Keyspace) MeanTTL(db int, in *slots.Set, volatile, now int64) int64 {
	d := ks.dbs[db].Load()
	if d == nil || volatile <= 0 {
		return 0
	}
	// The slot of every stride-th key is sampled, so a slot counts in proportion to its keys with an expiry.
	stride := (volatile + ttlSlots - 1) / ttlSlots
	var passed, samples int64
	var sum float64
	for i := range ks.shards {
		sh := &ks.shards[i]
		if sh.volatile[db].Load() == 0 {
			continue
		}
		sh.mu.Lock()
		for slot := uint16(i); slot < Slots; slot += Shards {
			if !in.Has(slot) {
				continue
			}
			if passed += int64(d.info[slot].volatile); passed >= stride {
				weight := passed / stride
				sum += float64(weight) * ks.sampleTTL(slot, db, d.info[slot].first, now)
				samples, passed = samples+weight, passed%stride
			}
		}
		sh.mu.Unlock()
	}
	return int64(min(sum/float64(max(samples, 1)), never/2))
}

// sampleTTL returns the mean TTL of a slot's first volatile keys in hash order. If it finds none, it uses earliest, the
// lower bound of the slot's expiries. The caller must hold the latch.
func (ks *Keyspace) sampleTTL(slot uint16, db int, earliest, now int64) float64 {
	var sum float64
	found, from := 0, uint64(0)
	for looked, done := 0, false; !done && found < ttlKeys && looked < ttlMaxScanned; looked += ttlKeys {
		from, done = ks.Walk(slot, db, from, ttlKeys, now, func(it Item) {
			if at := it.e.expiry(); at != 0 {
				sum += float64(max(at-now, 0))
				found++
			}
		})
	}
	if found == 0 {
		return float64(max(earliest-now, 0))
	}
	return sum / float64(found)
}
