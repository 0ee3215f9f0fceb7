package store

// The density policies evict the key with the fewest expected hits per byte and second (Beckmann, Chen, Cidon, "LHD:
// Improving Cache Hit Rate by Maximizing Hit Density", 2018). They estimate it, instead of learning it, as
//
//	weight / ((idle seconds + 0.5) × bytes)
//
// The weight is the number of clock seconds in which the key was used, up to maxCount. A key that was used only once
// weighs 0.25. See docs/internals/eviction.md.
//
// The metadata is the time of the last access, minus (count - unknownCount) × 2^20 seconds. So the metadata of
// AccessLRU is valid here too, and means unknownCount.

const (
	idleBits     = 20
	maxCount     = 15
	unknownCount = 2 // the count of a key whose accesses were not counted: it may be hot

	// maxDensityIdle is the idle time in seconds at which SweepSlice holds a key. With maxSkew, idleBits would wrap 27
	// hours later.
	maxDensityIdle = 10 * 24 * 3600

	// densitySampleFactor multiplies maxmemory-samples, because densities spread much wider than idle times.
	densitySampleFactor = 2
)

// densityAccess returns the metadata for an idle time in seconds and a count. It clamps both from above.
func densityAccess(idle int64, count int, now int64) uint32 {
	return lruAccess(min(idle, maxDensityIdle)+int64(min(count, maxCount)-unknownCount)<<idleBits, now)
}

// densityFields is the inverse of densityAccess. A time up to maxSkew in the future counts as now.
func densityFields(a uint32, now int64) (idle int64, count int) {
	d := (uint32(now/1000) - a + maxSkew + unknownCount<<idleBits) & accessMask
	return max(0, int64(d&(1<<idleBits-1))-maxSkew), max(1, int(d>>idleBits))
}

// The count misses all but one hit per second, and a large collection is costly to rebuild. So size must not condemn a
// key that is in use. For a second after an access, a key counts as minRankedSize bytes, and then as
// rankedSizePerSecond more with each idle second, up to its size. Keys that were used once get this grace only above
// maxUnprovenSize, or a scan would displace the keys that are read every few seconds.
//
// Rejected: a fixed cap. Even at 64 KB, a collection that is read all the time loses against keys of 100 bytes that
// were never read, and a lower cap keeps an abandoned collection for too long.
const (
	minRankedSize       = 16 // bytes; no key is smaller
	rankedSizePerSecond = 1 << 10
	maxUnprovenSize     = 64 << 10
)

// inverseWeight holds 512/weight by count.
var inverseWeight = func() (t [maxCount + 1]int64) {
	t[1] = 512 * 4
	for count := int64(2); count <= maxCount; count++ {
		t[count] = 512 / count
	}
	return t
}()

// densityRank returns the negated inverse of a key's density. Its factors have at most 21, 30 and 11 bits.
func densityRank(a uint32, size int, now int64) int64 {
	idle, count := densityFields(a, now)
	bytes := int64(size)
	if count > 1 || size > maxUnprovenSize {
		bytes = min(bytes, max(minRankedSize, (idle-1)*rankedSizePerSecond))
	}
	return -(2*idle + 1) * bytes * inverseWeight[count]
}
