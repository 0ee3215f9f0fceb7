package sizing

import "math"

// Collections that have outgrown their compact encoding, the objects, are partly on the Go heap. They take more memory
// there than maxmemory counts.

// Keys describes a keyspace, and the Go heap that its objects share with everything else.
type Keys struct {
	Bytes   int64 // what maxmemory counts
	OffHeap int64 // their footprint outside the heap
	Objects int64
	// Evictable means that a lower limit evicts keys. Otherwise it refuses writes, or evicts the few keys that expire.
	Evictable bool

	Held  int64 // what the heap held after its last collection
	Holes int64 // the part of Held that lies unused between objects
}

// Waste returns what the keys take beyond both their size and their footprint.
func (k Keys) Waste() int64 {
	const leastPerObject, usualHoles, withoutKeys = 128, 8 << 20, 12 << 20
	objects := max(k.Bytes-k.OffHeap, k.Objects*leastPerObject)
	// A third is for garbage, and at least another for holes. Deleted objects leave holes that no string can use.
	heap := objects + objects/3 + max(objects/3, k.Holes-usualHoles)
	if !k.Evictable { // no write is refused for an estimate that the heap disproves
		heap = min(heap, k.Held-withoutKeys)
	}
	return max(0, k.OffHeap+heap-max(k.Bytes, k.OffHeap))
}

// MostWithWaste returns how much the keys and their Waste may take. A cache keeps half of its spare memory. Where keys
// are not evictable, the result only keeps the process alive.
func MostWithWaste(memory, maxMemory int64, evictable bool) int64 {
	switch {
	case memory == 0 || maxMemory == 0:
		return math.MaxInt64
	case !evictable:
		return max(maxMemory, min(MaxFootprint(memory), HeapLimit(memory, 0)))
	}
	full := Advised(memory)
	return max(maxMemory, full+MarksFor(memory, full, full).Spare/2)
}
