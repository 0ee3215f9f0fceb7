package store

import "unsafe"

// What each kind of Object counts toward maxmemory before it has any member, in bytes. The garbage that the
// collector allows in addition is left to sizing.Keys.Waste. Counting it here would nearly double a small stream, and
// so fill a half-empty cluster of an earlier release by upgrading it.
//
// A quicklist counts nothing, because a list becomes one only at several kilobytes.
const (
	largeSetCost  = int(unsafe.Sizeof(largeSet{})) + objectOverhead
	largeZsetCost = int(unsafe.Sizeof(largeZset{})) + objectOverhead
	hashTableCost = int(unsafe.Sizeof(hashTable{})) + objectOverhead
)

// objectOverhead is an Object's element in objects.all, and an allowance for that slice's spare capacity and for the
// rounding of Go's size classes.
const objectOverhead = int(unsafe.Sizeof(Object(nil))) + 16
