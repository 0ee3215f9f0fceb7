package prefetch

import (
	"testing"
	"unsafe"
)

// No address causes a segmentation fault.
func TestLine(t *testing.T) {
	x := [4]uint64{1, 2, 3, 4}
	for _, p := range []unsafe.Pointer{unsafe.Pointer(&x), unsafe.Pointer(&x[3]), nil} {
		Line(p)
		Line(unsafe.Add(p, 1<<46))
	}
	if x != [4]uint64{1, 2, 3, 4} {
		t.Error("memory has changed")
	}
}
