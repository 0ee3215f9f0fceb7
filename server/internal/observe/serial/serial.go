// Package serial makes the ids of clients and of entries of the slow log. They are unique in the cluster, and no node asks another for them.
//
// An id is a time and the node's place in the map:
//
//	| 43 bits: steps of 128 µs since 2025 | 10 bits: place |
//
// So an id stays below 2^53 until the year 2060, and JavaScript and Lua keep it exactly. Later ids are larger, also after a restart. Nodes of older versions count their
// clients from 1, and never reach these ids. A node that needs several ids in one step takes those of the next steps.
//
// Places change when a node is removed. Two ids are equal then only if two nodes have used the same place for the same step, which needs clocks that disagree.
//
// Rejected: blocks of ids from the leader, because a node takes clients before it has found a leader; and a hash of the node's id as the prefix, because two of a hundred
// nodes would have the same one too often.
package serial

import (
	"sync/atomic"
	"time"
)

// Places is how many nodes can be told apart.
const Places = 1 << 10

const (
	originMicros = 1_735_689_600_000_000 // 2025-01-01, in unix microseconds
	stepMicros   = 128
	firstStep    = 1 << 30 // for a clock that is before the origin
)

// Source makes ids that grow. The zero value is ready, and any goroutine may use it.
type Source struct{ step atomic.Int64 }

// Next makes an id, on the node that has this place in the map.
func (s *Source) Next(now time.Time, place int) uint64 {
	step := max((now.UnixMicro()-originMicros)/stepMicros, firstStep)
	for {
		last := s.step.Load()
		if next := max(step, last+1); s.step.CompareAndSwap(last, next) {
			return uint64(next)*Places + uint64(place)%Places
		}
	}
}
