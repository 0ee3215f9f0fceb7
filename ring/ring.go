// Package ring maps keys to slots, and slots to nodes. It must not use the network, disk, clock or goroutines.
//   - Hashing: [SlotOf] implements the Redis Cluster specification, and [HashKey] hashes keys within a slot.
//   - Current state: [Map] is the immutable cluster map, with each slot's primary, replicas and in-sync set. Only a
//     [Change] produces a new version.
//   - Desired state: [Place] computes preferred primaries by consistent hashing. [Target] derives a balanced map that
//     moves few slots, [Plan] lists the moves, and [Heirs] picks the successors of a failed primary.
//
// Applying changes and placing slots are deterministic: the same input yields the same bytes on every node.
package ring

import (
	"github.com/cespare/xxhash/v2"

	"github.com/ringcache/ringcache/internal/slots"
)

const (
	// Slots is the number of slots that the keys are divided into.
	Slots = slots.Count

	// MaxReplicas is the maximum number of replicas per slot. Each costs memory and a message per write, and more than
	// four add no real protection.
	MaxReplicas = 4

	// MaxNodes is the maximum cluster size, as in Redis Cluster. Below 17 slots per node, balancing is too coarse.
	MaxNodes = 1000

	// MaxWeight is the largest weight of a node: a machine a hundred times as large as the smallest.
	MaxWeight = 100

	// MaxAddr bounds an address in bytes: the longest DNS name (253), a colon and five digits.
	MaxAddr = 259

	// MaxZone bounds a zone's name in bytes, as Kubernetes bounds the value of a topology label.
	MaxZone = 63

	// MaxClusterID is the maximum length of a cluster ID in bytes. Current IDs have 40 hex digits.
	MaxClusterID = 64
)

// Hash returns the unkeyed XXH64 of key, as used by the hash ring, without allocating. The keyspace uses [HashKey].
func Hash(key []byte) uint64 { return xxhash.Sum64(key) }
