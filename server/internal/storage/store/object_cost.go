package store

import (
	"unsafe"

	"github.com/ringcache/ringcache/internal/sizing"
)

// What each kind of Object counts toward maxmemory before it has any member, in bytes. A quicklist counts
// nothing, because a list becomes one only at several kilobytes.
const (
	largeSetCost  = sizing.HeapFactor * (int(unsafe.Sizeof(largeSet{})) + objectOverhead)
	largeZsetCost = sizing.HeapFactor * (int(unsafe.Sizeof(largeZset{})) + objectOverhead)
	hashTableCost = sizing.HeapFactor * (int(unsafe.Sizeof(hashTable{})) + objectOverhead)
)

// objectOverhead is an Object's element in objects.all, and an allowance for that slice's spare capacity and for the
// rounding of Go's size classes.
const objectOverhead = int(unsafe.Sizeof(Object(nil))) + 16
