package store

import "unsafe"

// fieldHeap is a binary min-heap of a hash's volatile fields by expiry, so expired fields are found without a scan.
// Fields need no access time, so their 24 access bits store the heap position divided by heapPosGranularity. That range
// covers a full pool, and means that many moves within the heap need not touch the entry.
type dueFields struct {
	at span
	n  int
}

const dueGroup = 16

type dueField struct {
	low, high uint32 // expiry in unix ms, split so that the struct takes 12 bytes instead of 16
	entry     ref
}

const dueFieldSize = int(unsafe.Sizeof(dueField{}))

func (f dueField) when() int64 { return int64(uint64(f.high)<<32 | uint64(f.low)) } //nolint:gosec // rejoins an int64

func (d *dueFields) all(m *parts) []dueField {
	if d.n == 0 {
		return nil
	}
	return unsafe.Slice((*dueField)(d.at.pointer(m)), d.n)
}

func (d *dueFields) resize(m *parts, n int) {
	if n == 0 {
		d.free(m)
		return
	}
	extra := 0
	if n > d.n {
		extra = n / 2 * dueFieldSize
	}
	d.at.resize(m, n*dueFieldSize, extra)
	d.n = n
}

func (d *dueFields) free(m *parts) {
	d.at.free(m)
	d.n = 0
}

// find returns a field's position in the heap.
func (d *dueFields) find(m *parts, r ref) int {
	all := d.all(m)
	for i := int(entry{m.at(r)}.access()) * dueGroup; i < len(all); i++ {
		if all[i].entry == r {
			return i
		}
	}
	panic("store: a field with an expiry is missing from the expiry heap")
}

// moved updates the heap after compaction moved a field's entry.
func (d *dueFields) moved(m *parts, from, to ref) {
	all := d.all(m)
	for i := int(entry{m.at(to)}.access()) * dueGroup; i < len(all); i++ {
		if all[i].entry == from {
			all[i].entry = to
			return
		}
	}
	panic("store: a field that moved is missing from the expiry heap")
}

// put sets the expiry of the field at pos, or adds the field if pos is -1. It does nothing if at is 0.
func (d *dueFields) put(m *parts, pos int, r ref, at int64) {
	if at == 0 {
		return
	}
	if pos < 0 {
		pos = d.n
		d.resize(m, d.n+1)
	}
	d.settle(m, pos, dueField{uint32(at), uint32(at >> 32), r}, -1) //nolint:gosec // the halves
}

func (d *dueFields) remove(m *parts, pos int) {
	last := d.all(m)[d.n-1]
	d.resize(m, d.n-1)
	if pos < d.n {
		d.settle(m, pos, last, d.n)
	}
}

// sift moves the hole at pos up or down, and stores f in it. was is f's previous position, or -1.
func (d *dueFields) settle(m *parts, pos int, f dueField, was int) {
	all, at := d.all(m), f.when()
	for pos > 0 {
		up := (pos - 1) / 2
		if all[up].when() <= at {
			break
		}
		seat(m, all, pos, all[up], up)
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
		seat(m, all, pos, all[down], down)
		pos = down
	}
	seat(m, all, pos, f, was)
}

// setHeapItem stores f at pos, and updates the position in its entry. was is f's previous position, or -1.
func seat(m *parts, all []dueField, pos int, f dueField, was int) {
	all[pos] = f
	if was < 0 || pos/dueGroup != was/dueGroup {
		entry{m.at(f.entry)}.setAccess(uint32(pos / dueGroup)) //nolint:gosec // see dueFields
	}
}

// tailCheckFields is how many fields at the end of the heap allBefore checks first, as they tend to expire last.
const aliveLook = 256

// allBefore reports whether all fields expire before a time.
func (d *dueFields) allBefore(m *parts, at int64) bool {
	all := d.all(m)
	for i := len(all) - 1; i >= max(0, len(all)-aliveLook); i-- {
		if all[i].when() >= at {
			return false
		}
	}
	return len(all) <= aliveLook || d.before(m, at) == len(all)
}

// before counts the fields that expire before at. It skips subtrees whose root does not.
func (d *dueFields) before(m *parts, at int64) int { return countBefore(d.all(m), 0, at) }

func countBefore(all []dueField, pos int, at int64) int {
	if pos >= len(all) || all[pos].when() >= at {
		return 0
	}
	return 1 + countBefore(all, 2*pos+1, at) + countBefore(all, 2*pos+2, at)
}
