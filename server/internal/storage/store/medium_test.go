package store

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// auditMedium checks the tags, holes and bins of a pool, and returns the bytes of its medium blocks.
func (p *pool) auditMedium() (live int, err error) {
	binned, err := p.auditBins()
	if err != nil {
		return 0, err
	}
	used := map[uint32]int{}
	for at, before := uint32(0), uint32(0); int(at/pageUnits) < len(p.pages); {
		inRun := p.isMediumPage(at / pageUnits)
		if at > 0 && (inRun || p.isMediumPage(at/pageUnits-1)) && p.holeBefore(at) != before {
			return 0, fmt.Errorf("a hole of %d units ends at %d, which records %d", before, at, p.holeBefore(at))
		}
		if !inRun {
			if at%pageUnits != 0 {
				return 0, fmt.Errorf("a block or hole ends at %d, outside the medium pages", at)
			}
			at, before = at+pageUnits, 0
			continue
		}
		switch t := p.tagAt(at); {
		case isMedium(t.class):
			end := at + unitsOf(t.class)
			border := min(end, (at/pageUnits+1)*pageUnits)
			used[at/pageUnits] += int(border - at)
			used[at/pageUnits+1] += int(end - border)
			live += classSize(t.class)
			at, before = end, 0
		case t.class != holeClass || t.units == 0 || before != 0:
			return 0, fmt.Errorf("the tag at %d is %+v, after a hole of %d units", at, *t, before)
		case t.bin != binOf(uint32(t.units)) && t.bin != parkedBin || binned[at] != (t.bin != noBin):
			return 0, fmt.Errorf("the hole %+v at %d is in the wrong bin", *t, at)
		default:
			delete(binned, at)
			at, before = at+uint32(t.units), uint32(t.units)
		}
	}
	for n := range uint32(len(p.pages)) {
		if p.isMediumPage(n) && int(p.pages[n].used) != used[n] {
			return 0, fmt.Errorf("page %d has %d units in use, and counts %d", n, used[n], p.pages[n].used)
		}
	}
	if len(binned) != 0 {
		return 0, fmt.Errorf("%d members of bins are not holes", len(binned))
	}
	return live, nil
}

// auditBins checks the free lists of holes, and returns their members.
func (p *pool) auditBins() (map[uint32]bool, error) {
	binned := map[uint32]bool{}
	for bin, at := range p.holes.bins {
		if (p.holes.firstBin(uint8(bin)) == uint8(bin)) != (at != 0) {
			return nil, fmt.Errorf("the bitmap is wrong about bin %d", bin)
		}
		for prev := uint32(0); at != 0; prev, at = at, p.linksOf(at).next {
			if binned[at] || int(p.tagAt(at).bin) != bin || p.linksOf(at).prev != prev {
				return nil, fmt.Errorf("the hole at %d is wrongly linked in bin %d", at, bin)
			}
			binned[at] = true
		}
	}
	return binned, nil
}

func TestMediumBins(t *testing.T) {
	for units := uint32(1); units < 2*pageUnits; units++ {
		want := uint8(noBin)
		for c := uint8(smallClasses); isMedium(c) && unitsOf(c) <= units; c++ {
			want = c - smallClasses
		}
		if got := binOf(units); got != want {
			t.Fatalf("a hole of %d units is in bin %d, should be in %d", units, got, want)
		}
	}
}

// TestMediumPagesAreReused checks that a block that comes and goes keeps using one page.
func TestMediumPagesAreReused(t *testing.T) {
	p := newPool(0)
	defer p.maps.close()
	for range 200 {
		p.alloc(numClasses - 1)
	}
	for i := range 1000 {
		p.free(p.alloc(classOf(2000 + i*10)))
	}
	if p.nDirty > p.pagesPerOSPage() || p.nClean > mediumGrowth {
		t.Errorf("%d pages are dirty and %d clean", p.nDirty, p.nClean)
	}
}

// TestMediumBlocksInScatteredPages checks what HasCapacity promises, in an arena where no two free pages are adjacent.
func TestMediumBlocksInScatteredPages(t *testing.T) {
	const overhead = 40 // bytes of an entry's header and key
	for n := maxSmall; n < maxBlock-overhead; n += 61 {
		p := newPool(0)
		p.limit, p.poison = 64, false
		var slabs []ref
		for range p.limit - p.roundToOSPages(1) {
			slabs = append(slabs, p.alloc(numClasses-1))
		}
		for i := 0; i < len(slabs); i += 2 {
			p.free(slabs[i])
		}
		for range len(slabs) / 2 * pageSize / BlocksFor(n) {
			p.alloc(classOf(n + overhead)) // panics if the arena is exhausted
		}
		if err := p.audit(); err != nil {
			t.Fatalf("%d bytes: %v", n, err)
		}
		p.maps.close()
	}
}

// TestMediumCompaction deletes most values, of one size and of many. The holes must be closed, and the values kept.
func TestMediumCompaction(t *testing.T) {
	for _, sizes := range [][2]int{{1100, 16_000}, {8300, 8301}, {15_000, 16_000}} {
		const slot, total = 9, 8 << 20
		ks, rnd := newKeyspace(Options{Hash: goodHash, Poison: true}), rand.New(rand.NewPCG(3, 4))
		ref := func(i int) Ref { return ks.Ref(slot, 0, fmt.Appendf(nil, "key:%d", i)) }
		values := map[int][]byte{}
		for i := 0; ks.MemoryUsed() < total; i++ {
			values[i] = bytes.Repeat([]byte{byte(i)}, sizes[0]+rnd.IntN(sizes[1]-sizes[0]))
			ks.Set(ref(i), Item{}, values[i], 0, now)
		}
		for _, i := range rnd.Perm(len(values))[:len(values)*2/3] {
			ks.Delete(ref(i), ks.Lookup(ref(i), now, 0))
			delete(values, i)
		}
		maintainAll(ks)
		if err := ks.audit(); err != nil {
			t.Error(err)
		}
		if used, most := ks.MemoryUsed(), ks.MemoryUsed()*11/10+int64(strandedSlack); ks.Footprint() > most {
			t.Errorf("sizes %v: %d bytes are resident for %d", sizes, ks.Footprint(), used)
		}
		for i, want := range values {
			if !bytes.Equal(ks.Lookup(ref(i), now, 0).Value(), want) {
				t.Fatalf("sizes %v: key %d has lost its value", sizes, i)
			}
		}
		ks.Close()
	}
}

// leaveShortHoles fills a slot until done, and deletes every other value. No remaining value fits in a hole.
func leaveShortHoles(ks *Keyspace, slot uint16, done func() bool) {
	ref := func(i int) Ref { return ks.Ref(slot, 0, fmt.Appendf(nil, "key:%d", i)) }
	value, keys := make([]byte, 1500), 0
	for ; !done(); keys += 2 {
		ks.Set(ref(keys), Item{}, value[:1100], 0, now)
		ks.Set(ref(keys+1), Item{}, value, 0, now)
	}
	for i := 0; i < keys; i += 2 {
		ks.Delete(ref(i), ks.Lookup(ref(i), now, 0))
	}
}

// TestMediumCompactionInFullShard checks that compaction makes a full shard writable again, and meanwhile leaves the
// pages that a primary's effects need.
func TestMediumCompactionInFullShard(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	const slot = 9
	ks := newKeyspace(Options{Hash: goodHash, Arena: 32 << 20})
	defer ks.Close()
	set, refused := ks.SetOf(slot), false
	leaveShortHoles(ks, slot, func() bool { return ks.Full(set) })
	for ks.maintain(slot % Shards) {
		refused = refused || !ks.HasCapacity(set, 0)
	}
	if p := &ks.shardOf(slot).mu.pool; refused || p.nUsed*pageSize > p.live*11/10 {
		t.Errorf("%d of %d pages hold %d of data; out of capacity meanwhile: %v", p.nUsed, p.limit, p.live/pageSize, refused)
	}
	if err := ks.audit(); err != nil {
		t.Error(err)
	}
}

// TestMediumCompactionPeak checks that compaction needs little extra memory, since a container has little to spare.
func TestMediumCompactionPeak(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	const slot, total = 9, 16 << 20
	ks, peak := newKeyspace(Options{Hash: goodHash}), int64(0)
	defer ks.Close()
	leaveShortHoles(ks, slot, func() bool { return ks.Footprint() >= total })
	for ks.maintain(slot % Shards) {
		peak = max(peak, ks.Footprint())
	}
	if peak > total*9/8 || ks.Footprint() > ks.MemoryUsed()*11/10+int64(strandedSlack) {
		t.Errorf("the footprint went from %d over %d to %d, for %d of data", total, peak, ks.Footprint(), ks.MemoryUsed())
	}
}

// TestChurnDefersMediumCompaction checks that a few holes stay under churn, and are closed at rest without any write.
func TestChurnDefersMediumCompaction(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	const slot, keys = 9, 2000
	ks, value := newKeyspace(Options{Hash: goodHash}), make([]byte, 5000)
	defer ks.Close()
	ref := func(i int) Ref { return ks.Ref(slot, 0, []byte{byte(i), byte(i >> 8)}) }
	for i := range keys {
		ks.Set(ref(i), Item{}, value, 0, now)
	}
	for i := 0; i < keys; i += 12 {
		ks.Delete(ref(i), ks.Lookup(ref(i), now, 0))
	}
	p := &ks.shardOf(slot).mu.pool
	before := p.nUsed
	ks.SetChurning(true)
	if maintainAll(ks); p.nUsed < before-compactMin {
		t.Errorf("under churn, %d pages became %d", before, p.nUsed)
	}
	ks.SetChurning(false)
	if maintainAll(ks); p.nUsed > before-before/compactDivisor/2 {
		t.Errorf("at rest, %d pages became %d", before, p.nUsed)
	}
	if p.nDirty != 0 {
		t.Errorf("at rest, %d free pages are resident", p.nDirty)
	}
}
