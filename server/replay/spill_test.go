package replay

import (
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

func TestOnlyLargeValuesSpill(t *testing.T) {
	const totalBytes = 28 << 20
	for size, want := range map[int]bool{smallKeyBytes * 3 / 4: false, 1 << 20: true} {
		k, never := New(), time.Unix(1e9, 0)
		k.SpoolDir = t.TempDir()
		if err := os.Chtimes(k.SpoolDir, never, never); err != nil { // an unlinked file leaves no other trace
			t.Fatal(err)
		}
		k.Reset(nil)
		value := make([]byte, size)
		k.ks.LockSlot(0)
		for i := range totalBytes / size {
			k.ks.Set(k.ks.Ref(0, 0, []byte(strconv.Itoa(i))), store.Item{}, value, 0, 0)
		}
		k.ks.UnlockSlot(0)
		k.Close()
		if dir, err := os.Stat(k.SpoolDir); err != nil || dir.ModTime().After(never) != want {
			t.Errorf("values of %d bytes: want a file: %v; %v", size, want, err)
		}
	}
}
