package store

import (
	"math/rand/v2"
	"testing"
	"unsafe"
)

func TestClassesFit(t *testing.T) {
	for n := 1; n <= maxBlock; n++ {
		c := classOf(n)
		size := classSize(c)
		if size < n || c > 0 && classSize(c-1) >= n {
			t.Fatalf("%d bytes go into blocks of %d, which is not the least that fits", n, size)
		}
		waste := size - n
		if n <= smallStep && waste >= unit || n > smallStep && waste*smallPerDouble > n || n > maxSmall && waste*mediumPerDouble > n {
			t.Fatalf("%d bytes waste %d in a block of %d", n, waste, size)
		}
		if !isMedium(c) && int(classes.blocks[c]) != pageSize/size || size%unit != 0 {
			t.Fatalf("a page holds %d blocks of %d", classes.blocks[c], size)
		}
		if isMedium(c) && unitsOf(c) > pageUnits {
			t.Fatalf("a block of %d and its tag do not fit in a page", size)
		}
	}
	for _, n := range segmentSteps { // every segment size must be a size class
		if bytes := int(n) * bucketSize; classSize(classOf(bytes)) != bytes || isMedium(classOf(bytes)) {
			t.Errorf("a segment of %d buckets, %d bytes, lies in a block of %d", n, bytes, classSize(classOf(bytes)))
		}
	}
}

// TestWritesReadOneLine checks that the fields for a write's capacity check share a cache line with pool.base.
func TestWritesReadOneLine(t *testing.T) {
	ks := newKeyspace(Options{Hash: hash})
	defer ks.Close()
	line := func(p unsafe.Pointer) uintptr { return uintptr(p) / 64 }
	for i := range ks.shards {
		p := &ks.shards[i].mu.pool
		if base := line(unsafe.Pointer(&p.base)); line(unsafe.Pointer(&p.nUsed)) != base || line(unsafe.Pointer(&p.limit)) != base {
			t.Fatalf("shard %d has them in several cache lines", i)
		}
	}
}

func newPool(color uint32) *pool {
	return &pool{maps: &mappings{system: *testSystem}, poison: true, color: color, limit: maxPages}
}

// TestPoolBlocks allocates and frees at random, and checks for overlaps, wrong counts and leaked pages.
func TestPoolBlocks(t *testing.T) {
	type held struct {
		r    ref
		c    uint8
		mark byte
	}
	type heldRun struct {
		r ref
		n int
	}
	for seed := range uint64(4) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		p := newPool(uint32(seed * 13))
		defer p.maps.close()
		var blocks []held
		var runs []heldRun
		live := 0
		check := func(b held) {
			mem := bytesAt(p.at(b.r), classSize(b.c))
			for i, v := range mem {
				if v != b.mark {
					t.Fatalf("seed %d: byte %d of a block of %d is %x, should be %x", seed, i, len(mem), v, b.mark)
				}
			}
			if p.classAt(b.r) != b.c {
				t.Fatalf("seed %d: a block of class %d is said to be of %d", seed, b.c, p.classAt(b.r))
			}
		}
		free := func(i int) {
			check(blocks[i])
			p.free(blocks[i].r)
			live -= classSize(blocks[i].c)
			blocks[i] = blocks[len(blocks)-1]
			blocks = blocks[:len(blocks)-1]
		}
		freeRun := func() {
			b := runs[len(runs)-1]
			runs = runs[:len(runs)-1]
			p.freeRun(b.r, b.n)
			live -= b.n * pageSize
		}
		for i := range 30_000 {
			grow := i/3000%2 == 0
			switch n := rnd.IntN(100); {
			case n == 0:
				b := heldRun{n: 2 + rnd.IntN(5)}
				b.r = p.allocRun(b.n)
				live += b.n * pageSize
				fill(bytesAt(p.at(b.r), b.n*pageSize), 0x11)
				runs = append(runs, b)
			case n == 1 && len(runs) > 0:
				freeRun()
			case n == 2:
				p.purge()
			case (n < 60) == grow || len(blocks) == 0:
				b := held{c: uint8(rnd.IntN(numClasses)), mark: byte(1 + rnd.IntN(150))} // never a poison byte
				if rnd.IntN(2) == 0 {
					b.c %= 8 // small ones, of which a page holds many
				}
				b.r = p.alloc(b.c)
				live += classSize(b.c)
				fill(bytesAt(p.at(b.r), classSize(b.c)), b.mark)
				blocks = append(blocks, b)
			default:
				free(rnd.IntN(len(blocks)))
			}
			if i%500 == 0 {
				if err := p.audit(); err != nil || p.live != live {
					t.Fatalf("seed %d: %d bytes live, should be %d: %v", seed, p.live, live, err)
				}
			}
		}
		most := p.nUsed + p.nDirty + p.nClean + p.nStranded
		for len(blocks) > 0 {
			free(len(blocks) - 1)
		}
		for len(runs) > 0 {
			freeRun()
		}
		if err := p.audit(); err != nil || p.live != 0 || p.nUsed != 0 || p.nDirty+p.nClean != most {
			t.Fatalf("seed %d: %d bytes live in %d pages, %d of %d are free: %v", seed, p.live, p.nUsed, p.nDirty+p.nClean, most, err)
		}
		for p.purge() {
		}
		if n := resident(t, p.arena[:int(p.committed)*pageSize]); n != 0 || p.nClean != most {
			t.Errorf("seed %d: %d bytes of an empty pool are resident, %d of %d pages clean", seed, n, p.nClean, most)
		}
	}
}

// TestPoolReusesPages checks that freed pages are reused before new ones.
func TestPoolReusesPages(t *testing.T) {
	p := newPool(0)
	defer p.maps.close()
	var high int
	for round := range 20 {
		var refs []ref
		for range 3000 {
			refs = append(refs, p.alloc(classOf(100+round*50)))
		}
		if high == 0 {
			high = len(p.pages) * 13 // the last round's blocks are up to 13 times as large
		}
		for _, r := range refs {
			p.free(r)
		}
		if round%3 == 0 {
			for p.purge() {
			}
		}
	}
	if len(p.pages) > high {
		t.Errorf("%d pages for what fits into %d", len(p.pages), high)
	}
}

func panicOf(fn func()) (what any) {
	defer func() { what = recover() }()
	fn()
	return nil
}

func TestPoolPoison(t *testing.T) {
	for _, size := range []int{8, 56, 1000, 5000} {
		p := newPool(3)
		c := classOf(size)
		keep, r := p.alloc(c), p.alloc(c) // keep prevents the page from being freed
		p.free(r)
		if size > unit { // the smallest blocks hold too little poison for this check
			if got := panicOf(func() { p.free(r) }); got != "store: a block is freed twice" {
				t.Errorf("a block of %d freed twice: %v", size, got)
			}
		}
		bytesAt(p.at(r), size)[size-1] = 1
		if got := panicOf(func() { p.alloc(c) }); got != "store: freed memory was written to" {
			t.Errorf("a freed block of %d written to: %v", size, got)
		}
		p.maps.close()
		_ = keep
	}
	p := newPool(3)
	defer p.maps.close()
	r := p.alloc(0)
	p.free(r) // this frees the page too
	if got := panicOf(func() { p.free(r) }); got != "store: a block is freed twice" {
		t.Errorf("a block of a free page freed: %v", got)
	}
}

// TestPoolFull checks that a pool reports full before it is exhausted.
func TestPoolFull(t *testing.T) {
	p := newPool(0)
	p.poison = false
	p.limit = 256
	defer p.maps.close()
	for used := range p.limit - p.roundToOSPages(1) {
		if full := p.full(); full != (used > 240) {
			t.Fatalf("with %d pages of %d: full %v", used, p.limit, full)
		}
		p.alloc(numClasses - 1)
	}
	if got := panicOf(func() { p.alloc(numClasses - 1) }); got == nil {
		t.Error("a pool is larger than its limit")
	}
}

// resident returns the resident bytes of m.
func resident(t testing.TB, m []byte) int {
	t.Helper()
	if len(m) == 0 {
		return 0
	}
	n, err := residentPages(m)
	if err != nil {
		t.Skipf("the system does not tell what is resident: %v", err)
	}
	return n * osPage
}

// residentOf returns the resident bytes of a keyspace's mappings.
func residentOf(t testing.TB, ks *Keyspace) int {
	t.Helper()
	n := 0
	for _, m := range ks.maps.mu.all {
		n += resident(t, m)
	}
	return n
}

// purge gives the memory of some free pages back to the system, and reports whether there are more.
func (p *pool) purge() (more bool) {
	batch, more := p.takeDirty()
	p.decommit(&batch)
	p.addClean(&batch)
	return more
}
