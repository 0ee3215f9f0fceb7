package store

// Pool size classes. Small blocks lie in slabs (pool.go), where every class in use costs each shard a partly used page,
// so their classes are few: every multiple of 8 up to 128 bytes, then eight per doubling. Medium blocks of all classes
// share their pages (medium.go), so they have 32 classes per doubling. The largest block is a slab of its own.
//
//	small   8 16 24 .. 128 | 144 160 .. 256 | 288 .. 512 | 576 .. 1024
//	medium  1056 1088 .. 2048 | 2112 .. 4096 | 4224 .. 8192 | 8448 .. 16128
//	page    16384

const (
	unit      = 8        // bytes; the granularity of block sizes and refs
	pageSize  = 16 << 10 // bytes
	pageUnits = pageSize / unit
	maxSmall  = 1024     // bytes; the largest small block. Segments are small, so their buckets align with cache lines
	maxBlock  = pageSize // bytes; the largest block of a pool
)

const (
	smallStep       = 128 // up to this size, every multiple of unit is a size class
	smallPerDouble  = 8
	mediumPerDouble = 32

	smallClasses  = smallStep/unit + 3*smallPerDouble
	mediumClasses = 4*mediumPerDouble - 1
	numClasses    = smallClasses + mediumClasses + 1
)

var classes = makeClasses()

type classTable struct {
	size   [numClasses]uint16       // block size in bytes
	blocks [numClasses]uint16       // blocks per slab; 0 for a medium class
	of     [maxBlock/unit + 1]uint8 // class by size in units, rounded up
}

func makeClasses() *classTable {
	t := new(classTable)
	n := 0
	add := func(size int) {
		t.size[n] = uint16(size)
		if !isMedium(uint8(n)) {
			t.blocks[n] = uint16(pageSize / size)
		}
		n++
	}
	for s := unit; s <= smallStep; s += unit {
		add(s)
	}
	for base := smallStep; base < maxBlock; base *= 2 {
		steps := smallPerDouble
		if base >= maxSmall {
			steps = mediumPerDouble
		}
		for i := 1; i <= steps; i++ {
			add(base + i*base/steps)
		}
	}
	if n != numClasses {
		panic("store: numClasses is wrong")
	}
	c := 0
	for u := range t.of {
		if u*unit > int(t.size[c]) {
			c++
		}
		t.of[u] = uint8(c)
	}
	return t
}

// classOf returns the smallest class that holds n bytes. n must be at most maxBlock.
func classOf(n int) uint8 { return classes.of[(n+unit-1)/unit] }

func classSize(c uint8) int { return int(classes.size[c]) }

func isMedium(c uint8) bool { return c-smallClasses < mediumClasses }
