package command

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"

	redisoracle "github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/datatype/hll"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// withHLLSparse sets hll-sparse-max-bytes.
func withHLLSparse(cl *cluster, most int) {
	for _, c := range cl.nodes {
		th := store.DefaultThresholds
		th.HLLSparse = most
		c.KS.SetThresholds(th)
	}
}

// Compares random HyperLogLog commands with redis-server, for several values of hll-sparse-max-bytes.
func TestHLLOracle(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	for _, tc := range []struct{ nodes, proto, most int }{{1, 2, 3000}, {1, 3, 200}, {3, 2, 0}, {3, 3, 15000}} {
		t.Run(fmt.Sprintf("%d nodes, RESP%d, %d bytes", tc.nodes, tc.proto, tc.most), func(t *testing.T) {
			addr := redisoracle.StartRedis(t, "--hll-sparse-max-bytes", strconv.Itoa(tc.most))
			seed := testenv.Seed(t)
			steps := testenv.Iterations(10_000, 500)
			g := redisoracle.NewGen(seed, redisoracle.Options{
				Families: []redisoracle.Family{redisoracle.HLLs}, CrossSlot: tc.nodes == 1,
			})
			cl := newCluster(tc.nodes)
			withHLLSparse(cl, tc.most)
			compareWithRedis(t, addr, cl, tc.proto, g, steps)
		})
	}
}

// The sketch must match Redis's byte for byte after every single and bulk PFADD.
func TestHLLBytesAsRedis(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	testenv.SkipUnderRace(t, "TestHLLOracle works on the same memory")
	redis, cl := startRedis(t), newCluster(1)
	seed := testenv.Seed(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	same := func(line [][]byte) {
		t.Helper()
		for _, l := range [][][]byte{line, args("GET", line[1])} {
			if want, got := redis.run(l...), cl.do(l...); !bytes.Equal(want, got) {
				t.Fatalf("seed %d: after %s:\n  want %.2000q\n  got  %.2000q", seed, redisoracle.Show(line), want, got)
			}
		}
	}
	rounds := testenv.Iterations(4, 1)
	for round := range rounds {
		key := "k" + strconv.Itoa(round)
		for n := range 2500 {
			same(args("PFADD", key, strconv.Itoa(rnd.IntN(1<<20))))
			if n%50 == 0 {
				same(args("PFCOUNT", key))
			}
		}
	}
	for n := 1; n < testenv.Iterations(1_000_000, 100_000); n *= 2 {
		key := "many" + strconv.Itoa(n)
		for left := n; left > 0; left -= 10_000 {
			line := args("PFADD", key)
			for range min(left, 10_000) {
				line = append(line, strconv.AppendUint(nil, rnd.Uint64(), 36))
			}
			same(line)
		}
		same(args("PFCOUNT", key))
		same(args("PFMERGE", "all", key, "k0"))
		same(args("PFCOUNT", "all", key))
	}
	for range testenv.Iterations(300, 60) { // arbitrary register values
		b := make([]byte, hll.DenseLen)
		copy(b, "HYLL")
		b[15] = 0x80
		for i := range b[hll.HeaderLen:] {
			b[hll.HeaderLen+i] = byte(rnd.Uint32())
		}
		switch rnd.IntN(4) {
		case 0: // nearly saturated
			for i := range b[hll.HeaderLen:] {
				b[hll.HeaderLen+i] |= 0xf3
			}
		case 1: // nearly empty
			clear(b[hll.HeaderLen+rnd.IntN(200):])
		}
		same(args("SET", "any", b))
		same(args("PFCOUNT", "any"))
		same(args("PFMERGE", "other", "any"))
	}
	full := bytes.Repeat([]byte{0xff}, hll.DenseLen)
	copy(full, "HYLL\x00")
	same(args("SET", "any", full))
	same(args("PFCOUNT", "any"))
	for i := hll.HeaderLen; i < hll.DenseLen; i += 3 { // every register is 51
		copy(full[i:], "\xf3\x3c\xcf")
	}
	same(args("SET", "any", full))
	same(args("PFCOUNT", "any"))
	same(args("PFCOUNT", "any", "none"))
	same(args("PFADD", "any", "x"))
}
