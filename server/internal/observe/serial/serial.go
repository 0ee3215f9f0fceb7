// Package serial generates cluster-wide unique IDs for clients and slow log entries, without coordination.
//
// Like a Snowflake ID, an ID combines a timestamp with the node's index in the cluster map:
//
//	| 43 bits: steps of 128 µs since 2025 | 10 bits: node index |
//
// IDs stay below 2^53 until 2060, so JavaScript and Lua represent them exactly. They increase, even across restarts,
// and exceed those of older versions, which count from 1. A node that needs several IDs in one step borrows from later
// steps. Indexes shift when a node is removed, but a collision then also requires clock skew.
//
// The leader cannot hand out ID blocks, because a node accepts clients before it finds a leader. A hash of the node ID
// would collide too often among a hundred nodes.
package serial

import (
	"sync/atomic"
	"time"
)

// MaxNodes is the number of node indexes that fit in an ID.
const MaxNodes = 1 << 10

const (
	originMicros = 1_735_689_600_000_000 // 2025-01-01, in unix microseconds
	stepMicros   = 128
	firstStep    = 1 << 30 // lowest timestamp in an ID, in case the clock is set far in the past
)

// Source generates increasing IDs. The zero value is ready and safe for concurrent use.
type Source struct{ step atomic.Int64 }

// Next returns a new ID for the node at nodeIndex in the cluster map.
func (s *Source) Next(now time.Time, nodeIndex int) uint64 {
	step := max((now.UnixMicro()-originMicros)/stepMicros, firstStep)
	for {
		last := s.step.Load()
		if next := max(step, last+1); s.step.CompareAndSwap(last, next) {
			return uint64(next)*MaxNodes + uint64(nodeIndex)%MaxNodes
		}
	}
}
