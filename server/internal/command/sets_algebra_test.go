package command

import (
	"fmt"
	"testing"
)

func TestIsReadOnlyCountsFixedKeys(t *testing.T) {
	for _, last := range []int{-2, -1, 1, 2, 3} {
		for n := range 6 {
			r, args := Row{Flags: StoresResult, FirstKey: 1, LastKey: last, KeyStep: 1}, make([][]byte, n)
			if pos, _ := r.KeyPositions(args, nil); r.IsReadOnly(args) != (len(pos) == 1) {
				t.Errorf("last key %d, %d arguments: wrong for keys at %v", last, n, pos)
			}
		}
	}
}

// A presized result must have the encoding that adding its members one by one gives.
func TestStoredSetEncodingAtThresholds(t *testing.T) {
	cl := newCluster(1)
	for _, prefix := range []string{"", "m"} {
		cl.text("DEL a")
		for n := 1; n <= 513; n++ {
			if cl.text(fmt.Sprintf("SADD a %s%d", prefix, n)); n%128 > 1 {
				continue
			}
			for _, call := range []string{"SUNIONSTORE d a none", "SINTERSTORE d a a"} {
				got := cl.text(call) + cl.text("OBJECT ENCODING d") + cl.text("SINTERCARD 2 a d")
				if want := cl.text("SCARD a") + cl.text("OBJECT ENCODING a") + cl.text("SCARD a"); got != want {
					t.Errorf("%s of %s1 to %d: got %q, want %q", call, prefix, n, got, want)
				}
			}
		}
	}
}
