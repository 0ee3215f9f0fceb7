package store

import "unsafe"

// fieldHeap is a binary min-heap of a hash's volatile fields by expiry, so expired fields are found without a scan.
// Fields need no access time, so their 24 access bits store the heap position divided by heapPosGranularity. That range
// covers a full pool, and means that many moves within the heap need not touch the entry.
type fieldHeap struct {
	at span
	n  int
}

const heapPosGranularity = 16

type fieldHeapItem struct {
	low, high uint32 // expiry in unix ms, split so that the struct takes 12 bytes instead of 16
	entry     ref
}

const fieldHeapItemSize = int(unsafe.Sizeof(fieldHeapItem{}))

func (f fieldHeapItem) when() int64 { return int64(uint64(f.high)<<32 | uint64(f.low)) }

func (d *fieldHeap) all(m *allocator) []fieldHeapItem {
	if d.n == 0 {
		return nil
	}
	return unsafe.Slice((*fieldHeapItem)(d.at.pointer(m)), d.n)
}

func (d *fieldHeap) resize(m *allocator, n int) {
	if n == 0 {
		d.free(m)
		return
	}
	extra := 0
	if n > d.n {
		extra = n / 2 * fieldHeapItemSize
	}
	d.at.resize(m, n*fieldHeapItemSize, extra)
	d.n = n
}

func (d *fieldHeap) free(m *allocator) {
	d.at.free(m)
	d.n = 0
}

// find returns a field's position in the heap.
func (d *fieldHeap) find(m *allocator, r ref) int {
	all := d.all(m)
	for i := int(entry{m.at(r)}.access()) * heapPosGranularity; i < len(all); i++ {
		if all[i].entry == r {
			return i
		}
	}
	panic("store: a field with an expiry is missing from the expiry heap")
}

// moved updates the heap after compaction moved a field's entry.
func (d *fieldHeap) moved(m *allocator, from, to ref) {
	all := d.all(m)
	for i := int(entry{m.at(to)}.access()) * heapPosGranularity; i < len(all); i++ {
		if all[i].entry == from {
			all[i].entry = to
			return
		}
	}
	panic("store: a field that moved is missing from the expiry heap")
}

// put sets the expiry of the field at pos, or adds the field if pos is -1. It does nothing if at is 0.
func (d *fieldHeap) put(m *allocator, pos int, r ref, at int64) {
	if at == 0 {
		return
	}
	if pos < 0 {
		pos = d.n
		d.resize(m, d.n+1)
	}
	d.sift(m, pos, fieldHeapItem{uint32(at), uint32(at >> 32), r}, -1)
}

func (d *fieldHeap) remove(m *allocator, pos int) {
	last := d.all(m)[d.n-1]
	d.resize(m, d.n-1)
	if pos < d.n {
		d.sift(m, pos, last, d.n)
	}
}

// sift moves the hole at pos up or down, and stores f in it. was is f's previous position, or -1.
func (d *fieldHeap) sift(m *allocator, pos int, f fieldHeapItem, was int) {
	all, at := d.all(m), f.when()
	for pos > 0 {
		up := (pos - 1) / 2
		if all[up].when() <= at {
			break
		}
		setHeapItem(m, all, pos, all[up], up)
		pos = up
	}
	for {
		down := 2*pos + 1
		if down >= len(all) {
			break
		}
		if down+1 < len(all) && all[down+1].when() < all[down].when() {
			down++
		}
		if all[down].when() >= at {
			break
		}
		setHeapItem(m, all, pos, all[down], down)
		pos = down
	}
	setHeapItem(m, all, pos, f, was)
}

// setHeapItem stores f at pos, and updates the position in its entry. was is f's previous position, or -1.
func setHeapItem(m *allocator, all []fieldHeapItem, pos int, f fieldHeapItem, was int) {
	all[pos] = f
	if was < 0 || pos/heapPosGranularity != was/heapPosGranularity {
		entry{m.at(f.entry)}.setAccess(uint32(pos / heapPosGranularity))
	}
}

// tailCheckFields is how many fields at the end of the heap allBefore checks first, as they tend to expire last.
const tailCheckFields = 256

// allBefore reports whether all fields expire before a time.
func (d *fieldHeap) allBefore(m *allocator, at int64) bool {
	all := d.all(m)
	for i := len(all) - 1; i >= max(0, len(all)-tailCheckFields); i-- {
		if all[i].when() >= at {
			return false
		}
	}
	return len(all) <= tailCheckFields || d.before(m, at) == len(all)
}

// before counts the fields that expire before at. It skips subtrees whose root does not.
func (d *fieldHeap) before(m *allocator, at int64) int { return countBefore(d.all(m), 0, at) }

func countBefore(all []fieldHeapItem, pos int, at int64) int {
	if pos >= len(all) || all[pos].when() >= at {
		return 0
	}
	return 1 + countBefore(all, 2*pos+1, at) + countBefore(all, 2*pos+2, at)
}
