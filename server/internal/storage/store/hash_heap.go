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

func (h *fieldHeap) all(m *allocator) []fieldHeapItem {
	if h.n == 0 {
		return nil
	}
	return unsafe.Slice((*fieldHeapItem)(h.at.pointer(m)), h.n)
}

func (h *fieldHeap) resize(m *allocator, n int) {
	if n == 0 {
		h.free(m)
		return
	}
	extra := 0
	if n > h.n {
		extra = n / 2 * fieldHeapItemSize
	}
	h.at.resize(m, n*fieldHeapItemSize, extra)
	h.n = n
}

func (h *fieldHeap) free(m *allocator) {
	h.at.free(m)
	h.n = 0
}

// find returns a field's position in the heap.
func (h *fieldHeap) find(m *allocator, r ref) int {
	all := h.all(m)
	for i := int(entry{m.at(r)}.access()) * heapPosGranularity; i < len(all); i++ {
		if all[i].entry == r {
			return i
		}
	}
	panic("store: a field with an expiry is missing from the expiry heap")
}

// moved updates the heap after compaction moved a field's entry.
func (h *fieldHeap) moved(m *allocator, from, to ref) {
	all := h.all(m)
	for i := int(entry{m.at(to)}.access()) * heapPosGranularity; i < len(all); i++ {
		if all[i].entry == from {
			all[i].entry = to
			return
		}
	}
	panic("store: a field that moved is missing from the expiry heap")
}

// put sets the expiry of the field at pos, or adds the field if pos is -1. It does nothing if at is 0.
func (h *fieldHeap) put(m *allocator, pos int, r ref, at int64) {
	if at == 0 {
		return
	}
	if pos < 0 {
		pos = h.n
		h.resize(m, h.n+1)
	}
	h.sift(m, pos, fieldHeapItem{uint32(at), uint32(at >> 32), r}, -1)
}

func (h *fieldHeap) remove(m *allocator, pos int) {
	last := h.all(m)[h.n-1]
	h.resize(m, h.n-1)
	if pos < h.n {
		h.sift(m, pos, last, h.n)
	}
}

// sift moves the hole at pos up or down, and stores f in it. was is f's previous position, or -1.
func (h *fieldHeap) sift(m *allocator, pos int, f fieldHeapItem, was int) {
	all, at := h.all(m), f.when()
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
func (h *fieldHeap) allBefore(m *allocator, at int64) bool {
	all := h.all(m)
	for i := len(all) - 1; i >= max(0, len(all)-tailCheckFields); i-- {
		if all[i].when() >= at {
			return false
		}
	}
	return len(all) <= tailCheckFields || h.before(m, at) == len(all)
}

// before counts the fields that expire before at. It skips subtrees whose root does not.
func (h *fieldHeap) before(m *allocator, at int64) int { return countBefore(h.all(m), 0, at) }

func countBefore(all []fieldHeapItem, pos int, at int64) int {
	if pos >= len(all) || all[pos].when() >= at {
		return 0
	}
	return 1 + countBefore(all, 2*pos+1, at) + countBefore(all, 2*pos+2, at)
}
