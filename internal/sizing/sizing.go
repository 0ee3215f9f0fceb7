// Package sizing holds the rule for dividing a container's or machine's memory between keys and the rest of a node.
// docs/howto/sizing.md explains it to operators. All sizes are bytes, and memory is what the process may use.
//
// A part of the rest grows with maxmemory: fragmentation, and keys that await eviction. Another part does not: the
// executable, the control plane, and the requests and replies in flight, on the heap and in socket buffers. So a
// percentage alone is too much for a small container.
package sizing

import "math"

const (
	// Allowance is the least memory that maxmemory should leave.
	Allowance = 128 << 20

	// Where Allowance would leave less to the keys, they get this share, and the node cannot take heavy traffic.
	leastShareDivisor = 4

	fragmentationDivisor   = 12
	churnDivisor, maxChurn = 16, 16 << 20

	bufferDivisor, minBuffer = 8, 8 << 20
)

// Ceiling returns the highest maxmemory that leaves Allowance. It is never below a quarter of the memory.
func Ceiling(memory int64) int64 { return max(memory-Allowance, memory/leastShareDivisor) }

// Advised returns the highest advisable maxmemory.
func Advised(memory int64) int64 { return min(memory-memory/4, Ceiling(memory)) }

// TooHigh reports whether a node risks being killed with this maxmemory. It tolerates 80% where 75% are advised. A
// memory of 0 is unknown.
func TooHigh(maxMemory, memory int64) bool {
	return memory > 0 && maxMemory > min(memory-memory/5, Ceiling(memory))
}

// ReplicaBuffer returns the highest default of replica-buffer.
func ReplicaBuffer(memory int64) int64 { return max(minBuffer, memory/bufferDivisor) }

// Displaced returns by how much the keys must stay below maxmemory, so that n other bytes fit into their advised share.
func Displaced(memory, maxMemory, n int64) int64 {
	if memory == 0 || maxMemory == 0 {
		return 0
	}
	return max(0, n-max(0, Advised(memory)-maxMemory))
}

// Marks divide the memory that the keys leave for what passes through a node. Package ledger says what happens at each.
type Marks struct {
	Soft, Hard, Limit int64
	// Spare is what the keys leave, even while writes displace keys.
	Spare int64
	// SpareAtRest is what they leave if no write can displace any.
	SpareAtRest int64
	// LargestValue is the largest value that can be stored, if other keys are evicted for it.
	LargestValue int64
	// Overfull means that the keys take the clients' minimum, and that eviction or compaction should end that.
	Overfull bool
}

// allowance returns what a container has in addition to the advised maxmemory.
func allowance(memory int64) int64 { return memory - Advised(memory) }

// Reserve returns the part of the allowance that is not for buffers: the executable, the control plane, page tables,
// and garbage.
func Reserve(memory int64) int64 {
	const pageTableDivisor = 128
	return min(allowance(memory), Allowance)*3/8 + memory/pageTableDivisor
}

// HeapLimit returns the Go runtime's soft limit, given the memory outside its heap. The runtime fills that limit with
// garbage, so it ends early enough for the executable and the socket buffers: a tenth of the memory, or the reserve of
// a container that leaves Allowance.
func HeapLimit(memory, offHeap int64) int64 {
	if memory == 0 {
		return math.MaxInt64
	}
	return memory - max(memory/10, Allowance*3/8) - offHeap
}

// HeapCeiling is like HeapLimit, but leaves only what the process needs to survive. Up to there, a large heap gets
// memory for garbage.
func HeapCeiling(memory, offHeap int64) int64 {
	if memory == 0 {
		return math.MaxInt64
	}
	return memory - max(memory/20, Allowance*3/16) - offHeap
}

// leastSpare is what the clients keep when the keys take too much. They may be about to delete some.
func leastSpare(memory int64) int64 { return min(allowance(memory), Allowance) / 4 }

// Footprint returns how much memory the keys may take with that maxmemory, including fragmentation.
func Footprint(maxMemory int64) int64 { return maxMemory + maxMemory/fragmentationDivisor }

// FullFootprint returns the footprint that the heap must be ready for, because keys can fill maxmemory faster than the
// heap gives memory back. A maxmemory that cannot fit must not starve the heap.
func FullFootprint(memory, maxMemory int64) int64 { return Footprint(min(maxMemory, Advised(memory))) }

// LeastFootprint returns how far eviction may shrink the keys for one large request: by half of maxmemory.
func LeastFootprint(maxMemory int64) int64 { return Footprint(maxMemory) - maxMemory/2 }

// MaxFootprint returns how much memory the keys may take at any moment, whatever maxmemory says.
func MaxFootprint(memory int64) int64 {
	if memory == 0 {
		return math.MaxInt64
	}
	return memory - Reserve(memory) - leastSpare(memory)/2
}

// KeyCeiling returns how many bytes of keys fit into MaxFootprint, or 0 if the memory is unknown.
func KeyCeiling(memory int64) int64 {
	if memory == 0 {
		return 0
	}
	return MaxFootprint(memory) / (fragmentationDivisor + 1) * fragmentationDivisor
}

// MarksFor returns the marks of a node whose keys take that much. A memory of 0 is unknown, and a maxMemory of 0 is
// none.
func MarksFor(memory, maxMemory, keys int64) Marks {
	if memory == 0 {
		const none = math.MaxInt64 / 4 // so that sums do not overflow
		return Marks{Soft: none, Hard: none, Limit: none, Spare: none, SpareAtRest: none, LargestValue: none}
	}
	usable, least := memory-Reserve(memory), leastSpare(memory)
	hard := func(spare int64) int64 { return spare - min(spare/2, allowance(memory)/3) }
	// Displacing keys keeps the buffer pools full, and the keys overshoot between two samples.
	spare := func(keys int64) int64 { return max(usable-keys-min(keys/churnDivisor, maxChurn), least) }
	m := Marks{Spare: spare(keys), SpareAtRest: max(usable-keys, least), LargestValue: usable}
	m.Hard = hard(m.Spare)
	m.Limit = (m.Hard + m.Spare) / 2
	// Admission assumes a full cache, so that filling it disconnects nobody.
	m.Soft = hard(spare(max(keys, min(maxMemory, Advised(memory))))) / 3
	if maxMemory > 0 { // a larger value would evict every key, and a replica could not hold it as well as its own
		m.LargestValue = min(usable, max(usable/2, maxMemory))
		m.Overfull = keys > max(usable-least, Footprint(maxMemory))
	}
	return m
}
