package bloom

import (
	"bytes"
	"fmt"
	"math"
	"runtime"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// refuses checks that a command fails, and neither changes the key k nor has an effect.
func (n *node) refuses(t *testing.T, want error, line string, more ...[]byte) {
	t.Helper()
	before, effects := n.do("DUMP k"), n.effects
	if got := n.do(line, more...); !strings.HasPrefix(got, "-ERR ") || !strings.Contains(got, want.Error()) {
		t.Errorf("%s: got %.100q, want %v", line, got, want)
	}
	if n.do("DUMP k") != before || n.effects != effects {
		t.Errorf("%s has changed the key", line)
	}
}

func TestSizeLimits(t *testing.T) {
	n := newNode(t)
	n.refuses(t, errTooLarge, "BF.RESERVE k 0.01 1000000000")
	n.refuses(t, errTooLarge, "BF.INSERT k CAPACITY 1 EXPANSION 32768 ITEMS", numbers(40_000)...)
	n.maxMemory = 10_000
	n.refuses(t, errMaxMemory, "BF.RESERVE k 0.01 100000")
	n.do("BF.INSERT k CAPACITY 2 EXPANSION 32768 ITEMS a")
	n.refuses(t, errMaxMemory, "BF.MADD k b c")
	if got := n.do("BF.MADD k a b") + n.do("BF.ADD k a"); got != "*2\r\n:0\r\n:1\r\n:0\r\n" {
		t.Errorf("items that need no growth: %q", got)
	}
	n.refuses(t, errMaxMemory, "BF.ADD k c")
}

func TestFilterMustFitBesideOtherKeys(t *testing.T) {
	n := newNode(t)
	n.do("BF.INSERT k CAPACITY 100 EXPANSION 32768 ITEMS a") // the next sub-filter has 5 MB
	n.maxFootprint = n.ctx.KS.Footprint() + 8<<20
	if got := n.do("BF.RESERVE first 0.01 4000000"); got != "+OK\r\n" {
		t.Fatal(got)
	}
	n.refuses(t, errMaxMemory, "BF.RESERVE second 0.01 4000000")
	n.refuses(t, errMaxMemory, "BF.MADD k", numbers(200)...)
}

func TestWorkLimits(t *testing.T) {
	n, p := newNode(t), smallParams()
	n.refuses(t, errProbes, "BF.INSERT k CAPACITY 1 EXPANSION 1 ITEMS", numbers(1000)...)
	p.hashes, p.bitsPerItem = maxHashes, 1550
	n.do("BF.LOADCHUNK k 1", firstChunk(header{subFilters: maxSubFilters, expansion: 1}, p))
	n.refuses(t, errProbes, "BF.MEXISTS k", numbers(fewItems+1)...)
	n.refuses(t, errProbes, "BF.MADD k", numbers(fewItems+1)...)
	n.refuses(t, errSubFilters, "BF.MADD k a b c d")
}

func TestHostileFilters(t *testing.T) {
	n := newNode(t)
	for _, c := range []struct {
		want error
		edit func(*header, *params)
	}{
		{errBadData, func(h *header, _ *params) { h.subFilters = 0 }},
		{errSubFilters, func(h *header, _ *params) { h.subFilters = maxSubFilters + 1 }},
		{errOptions, func(h *header, _ *params) { h.options = 2 }},
		{errBadData, func(_ *header, p *params) { p.bits, p.bytes = 0, 0 }},
		{errBadData, func(_ *header, p *params) { p.bits++ }},
		{errBadData, func(_ *header, p *params) { p.exponent = 8 }},
		{errBadData, func(_ *header, p *params) { p.exponent = 64 }},
		{errBadData, func(_ *header, p *params) { p.errorRate = math.NaN() }},
		{errBadData, func(_ *header, p *params) { p.hashes++ }},
		{errHashes, func(_ *header, p *params) { p.hashes, p.bitsPerItem = 6932, 10_000 }},
		{errTooLarge, func(_ *header, p *params) { p.bits, p.bytes = 1<<63, 1<<60 }},
		{errTooLarge, func(_ *header, p *params) { p.bits, p.bytes = 8*maxBytes, maxBytes }},
	} {
		h, p := header{subFilters: 1}, smallParams()
		c.edit(&h, &p)
		n.refuses(t, c.want, "BF.LOADCHUNK k 1", firstChunk(h, p))
		n.refuses(t, c.want, "RESTORE k 0", payload(currentVersion, h, p))
	}
	for _, version := range []int{oldestVersion - 1, currentVersion + 1} {
		n.refuses(t, fmt.Errorf("version %d", version), "RESTORE k 0", payload(version, header{subFilters: 1}, smallParams()))
	}
}

func TestOnlyChangesReplicate(t *testing.T) {
	n := newNode(t)
	for _, step := range []struct {
		line    string
		effects int
	}{
		{"BF.RESERVE k 0.01 2 NONSCALING", 1},
		{"BF.ADD k a", 1},
		{"BF.ADD k a", 0},
		{"BF.MADD k a b c", 1},
		{"BF.MADD k a b c", 0},
		{"BF.LOADCHUNK k 2 x", 1},
	} {
		n.effects = 0
		if n.do(step.line); n.effects != step.effects {
			t.Errorf("%s has %d effects", step.line, n.effects)
		}
	}
}

func TestInsertReplicatesOptionsOnlyToCreate(t *testing.T) {
	const insert = "BF.INSERT k CAPACITY 1000 ITEMS "
	n := newNode(t)
	for i, step := range []struct{ items, effect string }{{"a", insert + "a"}, {"a b", "BF.INSERT k ITEMS a b"}} {
		if n.do(insert + step.items); string(n.lastEffect) != step.effect || n.effects != i+1 {
			t.Errorf("%s: the last of %d effects is %q", step.items, n.effects, n.lastEffect)
		}
	}
}

func TestEncodingCopiesOnce(t *testing.T) {
	n, p := newNode(t), smallParams()
	const subFilters, size = 8, 16 << 20
	p.bytes, p.bits = size/subFilters, 8*size/subFilters
	n.do("BF.LOADCHUNK k 1", firstChunk(header{subFilters: subFilters}, p))
	ks, encoder := n.ctx.KS, command.KeyEncoder{Table: table}
	ks.LockSlot(0)
	defer ks.UnlockSlot(0)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	encoder.Emit(ks.Lookup(ks.Ref(0, 0, []byte("k")), 0, store.Expired), func([][]byte) {})
	if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > size+size/2 {
		t.Errorf("a filter of %d bytes has allocated %d", size, after.TotalAlloc-before.TotalAlloc)
	}
}

func TestLargeSubFilter(t *testing.T) {
	n, items := newNode(t), numbers(500)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	n.do("BF.INSERT k CAPACITY 400 EXPANSION 32768 ITEMS", items...)
	if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > maxChunkBytes/4 {
		t.Errorf("growth has allocated %d bytes on the heap", after.TotalAlloc-before.TotalAlloc)
	}
	n.do("BF.LOADCHUNK copy 1", lastBulk(n.do("BF.SCANDUMP k 0")))
	for i, iterator := 0, 1; i < 3; i++ {
		chunk := lastBulk(n.do(fmt.Sprint("BF.SCANDUMP k ", iterator)))
		if iterator += len(chunk); len(chunk) == 0 || len(chunk) > maxChunkBytes {
			t.Fatalf("chunk %d has %d bytes", i, len(chunk))
		}
		n.do(fmt.Sprint("BF.LOADCHUNK copy ", iterator), chunk)
	}
	if got := n.do("BF.MEXISTS copy", items...); strings.Count(got, ":1") != len(items) {
		t.Errorf("the copy lacks items: %q", got)
	}
}

// fuzz gives each input to run, and checks that the key k is then missing or a working filter.
func fuzz(f *testing.F, run func(n *node, input []byte)) {
	n := newNode(f)
	n.maxMemory = 1 << 20
	f.Fuzz(func(t *testing.T, input []byte) {
		n.do("DEL k copy")
		run(n, input)
		for _, item := range numbers(8) {
			if n.do("BF.ADD k", item)[0] == ':' && n.do("BF.EXISTS k", item) != ":1\r\n" {
				t.Fatalf("item %s is lost", item)
			}
		}
		dump := n.do("DUMP k")
		if reply := n.do("RESTORE copy 0", lastBulk(dump)); n.do("DUMP copy") != dump || n.do("BF.DEBUG copy") != n.do("BF.DEBUG k") {
			t.Fatalf("the copy differs: %s", reply)
		}
	})
}

func FuzzPayload(f *testing.F) {
	for version := range currentVersion + 1 {
		b := payload(version, header{subFilters: 2, options: wideHash, expansion: 2}, smallParams())
		f.Add(b[1 : len(b)-10])
	}
	fuzz(f, func(n *node, value []byte) {
		n.do("RESTORE k 0", rdb.AppendFooter(append(rdb.AppendType(nil, rdb.TypeModule), value...), 0))
	})
}

func FuzzChunk(f *testing.F) {
	f.Add(firstChunk(header{subFilters: 1, expansion: 1}, smallParams()))
	f.Add(firstChunk(header{subFilters: 2, options: exactSize | wideHash, expansion: 2}, smallParams()))
	fuzz(f, func(n *node, chunk []byte) { n.do("BF.LOADCHUNK k 1", chunk) })
}

func FuzzCommands(f *testing.F) {
	f.Add([]byte("reserve 0.1 2 expansion 3\nmadd a b c\nloadchunk 11 xy\nscandump 9\ninfo size"))
	f.Add([]byte("insert capacity 1 error 1e-9 nonscaling items a b\nmexists a b\ncard"))
	fuzz(f, func(n *node, script []byte) {
		for line := range bytes.Lines(script) {
			if args := bytes.Fields(line); len(args) > 0 {
				n.do("bf."+string(args[0])+" k", args[1:]...)
			}
		}
	})
}
