package replicator

import (
	"bytes"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication"
)

// Borrowed and copied arguments give the same bytes in the stream.
func TestZeroCopyEffects(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs on one goroutine")
	testenv.Property(t, 100, func(t *rapid.T) {
		var copied, zeroCopy effectBuffer
		var id writeid.ID
		if rapid.Bool().Draw(t, "of another node") {
			id = writeid.ID{Origin: 7, Number: 2, Low: 1}
		}
		for i := range rapid.IntRange(1, 6).Draw(t, "effects") {
			slot := uint16(rapid.IntRange(1, 3).Draw(t, "slot"))
			value := bytes.Repeat([]byte{'a' + byte(i)}, rapid.SampledFrom([]int{1, 200, 2 * maxKeptBytes}).Draw(t, "bytes"))
			args := [][]byte{[]byte("SET"), fmt.Appendf(nil, "key%d", i), value}
			has := slot != 3
			copied.add(slot, replication.Position{}, 2, args, has, 0)
			zeroCopy.add(slot, replication.Position{}, 2, args, has, rapid.SampledFrom([]int{0, len(args) - 1}).Draw(t, "borrowed"))
		}
		copied.sort()
		zeroCopy.sort()
		for i := 0; i < len(copied.list); {
			slot, effects, rest, after := copied.next(i, id, []byte("+OK\r\n"))
			want := append(bytes.Clone(effects), rest...)
			slot2, effects, rest, after2 := zeroCopy.next(i, id, []byte("+OK\r\n"))
			if got := append(bytes.Clone(effects), rest...); slot2 != slot || after2 != after || !bytes.Equal(got, want) {
				t.Fatalf("slot %d: %d bytes that begin with %.60q, not %d with %.60q", slot2, len(got), got, len(want), want)
			}
			i = after
		}
	})
}
