// Package sizing holds the rule for dividing a container's or machine's memory between keys and the rest of a node.
// docs/howto/sizing.md explains it to operators. All sizes are bytes, and memory is what the process may use.
//
// A part of the rest grows with maxmemory: fragmentation, and keys that await eviction. Another part does not: the
// executable, the control plane, and the requests and replies in flight, on the heap and in socket buffers. So a
// percentage alone is too much for a small container.
package sizing

const (
	// Allowance is the least memory that maxmemory should leave.
	Allowance = 128 << 20

	// Where Allowance would leave less to the keys, they get this share, and the node cannot take heavy traffic.
	leastShareDivisor = 4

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
