package command

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// newCompressedCluster returns a node with two compressed strings of 60,000 bytes in one slot.
func newCompressedCluster() *cluster {
	cl := newCluster(1)
	cl.nodes[0].KS = newCompressingKeyspace(store.Options{Hash: testHash})
	cl.runArgs("SET", "{k}1", strings.Repeat("\x01", 60_000))
	cl.runArgs("SET", "{k}2", strings.Repeat("\x02", 60_000))
	return cl
}

func TestCommandsThatHoldTwoCompressedValues(t *testing.T) {
	cl := newCompressedCluster()
	wantReply(t, cl, "BITOP OR {k}3 {k}1 {k}2", ":60000")
	wantReply(t, cl, "BITCOUNT {k}3", ":120000")
	cl.runArgs("SET", "{k}1", strings.Repeat("ab", 512))
	cl.runArgs("SET", "{k}2", strings.Repeat("ac", 512))
	wantReply(t, cl, "LCS {k}1 {k}2 LEN", ":512")
}

// Together, the plain sources could take hundreds of times the memory of the keys.
func TestBitopDecompressesOneSourceAtATime(t *testing.T) {
	if testenv.Race {
		t.Skip("each decompression gets a new buffer, so that the last one can be poisoned")
	}
	const size, repeats = 60_000, 100
	cl := newCluster(1)
	cl.nodes[0].KS = store.New(store.Options{Hash: testHash})
	cl.nodes[0].KS.SetCompression(store.CompressAll)
	cl.runArgs("SET", "{k}1", strings.Repeat("\x01", size))
	cl.runArgs("SET", "{k}2", strings.Repeat("\x07", size))
	for op, bits := range map[string]int{"AND": 1, "OR": 3, "XOR": 3, "DIFF": 2, "DIFF1": 0, "ANDOR": 1, "ONE": 2} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		cl.runArgs(append([]string{"BITOP", op, "{k}3", "{k}2"}, slices.Repeat([]string{"{k}1"}, repeats)...)...)
		if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > size*repeats/4 {
			t.Errorf("BITOP %s allocates %d bytes", op, after.TotalAlloc-before.TotalAlloc)
		}
		wantReply(t, cl, "BITCOUNT {k}3", fmt.Sprint(":", bits*size))
	}
}

func TestCompressedValuesWeighTheirPlainSize(t *testing.T) {
	cl := newCompressedCluster()
	if got := TouchedBytes(cl.nodes[0], testTable.LookupName("mget"), splitArgs(t, "MGET {k}1 {k}2"), 0); got < 120_000 {
		t.Errorf("MGET weighs %d bytes", got)
	}
}

// An edit makes a string plain. A transaction runs its edits without any eviction in between.
func TestExpansionIsChecked(t *testing.T) {
	for _, line := range []string{"APPEND {k}1 x", "SETRANGE {k}1 0 x", "SETBIT {k}1 0 1", "BITFIELD {k}1 SET u8 0 7"} {
		cl := newCompressedCluster()
		node := &tightNode{ks: cl.nodes[0].KS}
		cl.nodes[0].Node = node
		if got := cl.execOf(t, strings.Fields(line)); got != "*1\r\n"+oomReply {
			t.Errorf("%s without memory: %q", line, got)
		}
		if node.free = 100_000; strings.Contains(cl.execOf(t, strings.Fields(line)), oomReply) {
			t.Errorf("%s is refused with enough memory", line)
		}
	}
}
