package replicator

import (
	"testing"
	"unsafe"
)

// A position that straddles two cache lines is only half prefetched, which costs a pipelined SET 2% of its CPU time.
func TestPositionsAreAligned(t *testing.T) {
	const cacheLine = 64
	if offset := unsafe.Offsetof(Replicator{}.positions); offset%cacheLine != 0 {
		t.Errorf("the positions start at offset %d", offset)
	}
}
