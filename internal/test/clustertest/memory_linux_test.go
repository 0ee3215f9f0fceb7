package clustertest

import (
	"bufio"
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// memoryLoad pipelines writes to one server, and reads its resident memory.
type memoryLoad struct {
	t       *testing.T
	conn    *loadConn
	pid     int
	buf     []byte
	pending int // commands in buf
}

func newMemoryLoad(t *testing.T, addr string) *memoryLoad {
	t.Helper()
	conn, err := dialLoadConn(addr, replyTimeout)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.close)
	l := &memoryLoad{t: t, conn: conn}
	info, err := conn.do(replyTimeout, "INFO", "server")
	_, rest, _ := strings.Cut(info.text, "process_id:")
	if _, scanErr := fmt.Sscan(rest, &l.pid); scanErr != nil {
		t.Fatalf("no process_id in %q: %v", info.text, err)
	}
	return l
}

func (l *memoryLoad) send(args ...[]byte) {
	const pipelineBytes = 64 << 10
	header := func(kind byte, n int) {
		l.buf = append(strconv.AppendInt(append(l.buf, kind), int64(n), 10), "\r\n"...)
	}
	header('*', len(args))
	for _, a := range args {
		header('$', len(a))
		l.buf = append(append(l.buf, a...), "\r\n"...)
	}
	if l.pending++; len(l.buf) >= pipelineBytes {
		l.flush()
	}
}

func (l *memoryLoad) flush() {
	l.conn.nc.SetDeadline(time.Now().Add(replyTimeout))
	if _, err := l.conn.nc.Write(l.buf); err != nil {
		l.t.Fatal(err)
	}
	for l.buf = l.buf[:0]; l.pending > 0; l.pending-- {
		wantWriteReply(l.t, l.conn.r)
	}
}

func wantWriteReply(t *testing.T, r *bufio.Reader) {
	if line, err := r.ReadSlice('\n'); err != nil || line[0] == '-' {
		t.Fatalf("a write got %q, %v", line, err)
	}
}

// restingMB returns the server's resident memory once it has not fallen for a second.
func (l *memoryLoad) restingMB() float64 {
	l.flush()
	least, since := int64(math.MaxInt64), time.Now()
	const patience = 10 * time.Minute // with millions of keys, Valkey's memory falls slowly for over a minute
	Eventually(l.t, patience, "resident memory to settle", func() bool {
		if now := rss(l.t, l.pid); now < least {
			least, since = now, time.Now()
		}
		return time.Since(since) > time.Second
	})
	return float64(rss(l.t, l.pid)) / (1 << 20)
}

func memoryKey(i int) []byte { return fmt.Appendf(nil, "key:%012d", i) }

// sweepBytes is how much data, without key names, TestMemoryBesideValkey writes for each shape.
const sweepBytes = 256 << 20

func (l *memoryLoad) fillStrings(size int) {
	value := bytes.Repeat([]byte("v"), size)
	for i := range sweepBytes / size {
		l.send([]byte("SET"), memoryKey(i), value)
	}
}

// fillHashes writes hashes with perCommand fields in each HSET. A hundred hashes grow at the same time.
func (l *memoryLoad) fillHashes(fields, size, perCommand int) {
	const together = 100
	value := bytes.Repeat([]byte("v"), size)
	var pairs, args, keys [][]byte
	for i := range fields {
		pairs = append(pairs, fmt.Appendf(nil, "f%07d", i), value)
	}
	for i := range sweepBytes / (fields * (len(pairs[0]) + size)) {
		keys = append(keys, memoryKey(i))
	}
	hset := []byte("HSET")
	for group := range slices.Chunk(keys, together) {
		for part := range slices.Chunk(pairs, 2*perCommand) {
			for _, key := range group {
				args = append(append(args[:0], hset, key), part...)
				l.send(args...)
			}
		}
	}
}

// sweepSizes returns value sizes from 100 B to 1 MB: those that just fit a size class of Valkey's allocator, which
// are its best, and those just above a class.
func sweepSizes() []int {
	sizes := []int{100, 2100, 4100, 5500, 8200, 16_400, 17_000, 20_500, 33_000, 1 << 20}
	for base := 128; base < 1<<20; base *= 2 {
		for class := base; class < 2*base; class += base / 4 {
			sizes = append(sizes, class-8, class+1)
		}
	}
	slices.Sort(sizes)
	return sizes
}

// TestMemoryBesideValkey checks that no size of value or hash grows a node over 1.1 times as much as it grows Valkey.
// It takes about half an hour; -run selects shapes, as in 'TestMemoryBesideValkey/string/8200$'.
func TestMemoryBesideValkey(t *testing.T) {
	testenv.SoakOnly(t, "it writes 256 MB for each of 150 shapes")
	testenv.MeasuresMemory(t)
	compare := func(name string, fill func(*memoryLoad)) {
		t.Run(name, func(t *testing.T) {
			growth := func(addr string) float64 {
				l := newMemoryLoad(t, addr)
				empty := rss(t, l.pid)
				fill(l)
				return l.restingMB() - float64(empty)/(1<<20)
			}
			valkey, ours := growth(testenv.Valkey9.Start(t)), growth(Start(t, Options{Nodes: 1}).Nodes[0].Addr())
			if t.Logf("%s: ringcache %.1f MB, Valkey %.1f MB, ratio %.3f", name, ours, valkey, ours/valkey); ours > 1.1*valkey {
				t.Error("the ratio exceeds 1.1")
			}
		})
	}
	for _, size := range sweepSizes() {
		compare(fmt.Sprintf("string/%d", size), func(l *memoryLoad) { l.fillStrings(size) })
	}
	for _, fields := range []int{2, 10, 30, 100, 280, 512, 513, 1000} {
		for _, size := range []int{10, 60, 100, 500} {
			name := fmt.Sprintf("hash/%dx%d", fields, size)
			compare(name+"/whole", func(l *memoryLoad) { l.fillHashes(fields, size, fields) })
			compare(name+"/by-field", func(l *memoryLoad) { l.fillHashes(fields, size, 1) })
		}
	}
}

// TestMemoryUnderChurn fills a cache, and then replaces its values with ones of other sizes, again and again. At rest,
// resident memory must never be over a tenth of maxmemory above what it was when the cache became full.
func TestMemoryUnderChurn(t *testing.T) {
	testenv.SoakOnly(t, "it writes 10 GB")
	testenv.MeasuresMemory(t)
	const limitMB = 512
	node := Start(t, Options{Nodes: 1, Args: []string{"--maxmemory", fmt.Sprint(limitMB, "mb"), "--maxmemory-policy", "allkeys-lru"}}).Nodes[0]
	l, rnd := newMemoryLoad(t, node.Addr()), rand.New(rand.NewPCG(testenv.Seed(t), 1))
	value, keys := bytes.Repeat([]byte("v"), 1<<20), 0
	write := func(mb int, from, to float64) float64 {
		for left := mb << 20; left > 0; keys++ {
			n := int(from * math.Pow(to/from, rnd.Float64()))
			l.send([]byte("SET"), memoryKey(keys), value[:n])
			left -= n
		}
		return l.restingMB()
	}
	full := write(limitMB, 300, 500)
	for _, sizes := range [][2]float64{
		{4000, 6000},
		{17_000, 130_000},
		{8200, 12_000},
		{700, 1400},
		{8300, 8300},
		{1000, 16_000},
		{100, 1 << 20},
		{12_000, 20_000},
		{100, 4000},
	} {
		added := write(2*limitMB, sizes[0], sizes[1]) - full
		if t.Logf("sizes %v: %.0f MB %+.1f%% of maxmemory", sizes, full, 100*added/limitMB); added > limitMB/10.0 {
			t.Error("that exceeds 10%")
		}
	}
}
