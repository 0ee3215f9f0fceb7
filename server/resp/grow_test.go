package resp

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestReaderGrowsAhead checks that a large argument moves to each larger buffer incrementally and intact.
func TestReaderGrowsAhead(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	testenv.SkipUnderRace(t, "it takes many seconds there")
	value := make([]byte, 20<<20)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(value)
	for _, piece := range []int{4099, 64 << 10, 3 << 20} {
		args := []string{"HSET", "key", "a", string(value), "b", string(value[1:]), "c", "short"}
		var r Reader
		var got [][]byte
		for rest := []byte(encode(args)); len(rest) > 0; {
			n := min(piece, len(rest))
			capacity, uncopied := cap(r.in), len(r.in)-len(r.next)
			r.Feed(rest[:n])
			rest = rest[n:]
			cmd, ok, err := r.Next()
			if err != nil || ok != (len(rest) == 0) {
				t.Fatalf("%d bytes before the end: %v, %v", len(rest), ok, err)
			}
			if ok {
				got = cmd.Args
				break
			}
			r.Keep()
			if len(r.args) == 3 && cap(r.in) != capacity && uncopied > max(5*piece, 1<<maxBufferBits) {
				t.Errorf("with pieces of %d bytes, %d are copied at once", piece, uncopied)
			}
		}
		for i, arg := range args {
			if !bytes.Equal(got[i], []byte(arg)) {
				t.Errorf("with pieces of %d bytes, argument %d differs", piece, i)
			}
		}
	}
}
