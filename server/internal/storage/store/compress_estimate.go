package store

// The sample of EstimateCompression: a few keys at each of many evenly spaced points. It is the same each time, so the
// estimate changes only with the keys.
const (
	estimatePoints = 256
	keysPerPoint   = 4 // per latch hold, of up to 100 µs each
)

// CompressionEstimate is what compression would save on the strings that are plain now.
type CompressionEstimate struct {
	Sampled int   // keys
	Saving  int64 // bytes, extrapolated to all keys
	Used    int64 // KeyBytes
}

// EstimateCompression compresses a sample of the keys, and changes nothing. The caller must hold no latch.
func (ks *Keyspace) EstimateCompression() (e CompressionEstimate) {
	c := compressors.Get().(*compressor)
	defer compressors.Put(c)
	stride, passed := ks.Keys()/estimatePoints+1, int64(0) // in keys
	for db := range Databases {
		ks.eachSlotLen(db, &allSlots, func(slot, keys int) bool {
			var from uint64
			for passed += int64(keys); passed >= stride; passed -= stride {
				var point CompressionEstimate
				if point, from = ks.estimateAt(c, uint16(slot), db, from); point.Sampled > 0 {
					e.Sampled, e.Saving = e.Sampled+point.Sampled, e.Saving+point.Saving*stride/int64(point.Sampled)
				}
			}
			return true
		})
	}
	e.Used = ks.KeyBytes()
	return e
}

// estimateAt returns the saving on the next few keys of a slot, and the cursor after them.
func (ks *Keyspace) estimateAt(c *compressor, slot uint16, db int, from uint64) (e CompressionEstimate, next uint64) {
	ks.LockSlot(slot)
	defer ks.UnlockSlot(slot)
	next, done := ks.Walk(slot, db, from, keysPerPoint, 0, func(it Item) {
		if e.Sampled == keysPerPoint {
			return
		}
		e.Sampled++
		if it.e.flags()&flagKind != 0 || !hasCompressibleLen(it.Len()) {
			return
		}
		if packed, l := c.compress(it.e.keyLen(), it.Value(), it.e.flags()&flagExpiry); packed != nil {
			e.Saving += int64(it.sh.entryBytes(it.r) - classSize(classOf(l.size)))
		}
	})
	if done {
		next = 0
	}
	return e, next
}
