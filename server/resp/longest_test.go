package resp

import (
	"math"
	"testing"
)

// The store would truncate the length of such a key.
func TestNoLimitAdmitsFourGigabytes(t *testing.T) {
	var r Reader
	limits := DefaultLimits
	limits.Bulk, limits.Buffer = math.MaxInt, math.MaxInt
	r.SetLimits(limits)
	r.Feed([]byte("*2\r\n$3\r\nGET\r\n$4294967296\r\n"))
	if _, _, err := r.Next(); err == nil {
		t.Error("the length is accepted")
	}
}
