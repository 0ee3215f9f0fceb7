package store

import (
	"slices"
	"unsafe"

	"github.com/ringcache/ringcache/internal/longcopy"
)

// An opaque value is a byte string with a type from FirstOpaque on, whose meaning the store does not know. Expiry,
// eviction, accounting, compaction and rollback therefore work for any such type.

// SetOpaque is Set for a value of an opaque type. val may alias any item.
func (ks *Keyspace) SetOpaque(r Ref, it Item, t Type, val []byte, at, now int64) Item {
	if !ks.HadOpaque(t) { // a store would contend for the cache line
		ks.hadOpaque[t].Store(true)
	}
	return ks.SetPacked(r, it, t, EncRaw, val, at, now)
}

// HadOpaque reports whether any key has ever had the opaque type t. It needs no latch.
func (ks *Keyspace) HadOpaque(t Type) bool { return ks.hadOpaque[t].Load() }

// Splice replaces the bytes [from, to) of an opaque value with n bytes, which it returns for the caller to fill. If
// their number stays the same, so does their content. Otherwise it is undefined, and the rest of the value moves.
// An undo log saves only the replaced bytes. The caller must hold the latch.
func (ks *Keyspace) Splice(r Ref, it Item, from, to, n int) (Item, []byte) {
	val := it.e.stored()
	if n == to-from && it.sh.mu.undo.recordSplice(it.e, from, to, n) {
		return it, val[from:to:to]
	}
	l := layoutOf(len(r.Key()), len(val)+n-(to-from), 0, it.e.flags()&(flagExpiry|flagKind))
	switch {
	case !ks.suitsOpaque(it, &l) || !it.sh.mu.undo.recordSplice(it.e, from, to, n):
		it = ks.spliceIntoCopy(r, it, l, from, to, n)
	case l.vlen > len(val):
		ks.setLen(r, it, &l)
		copy(it.e.stored()[from+n:], val[to:])
	case l.vlen < len(val):
		copy(val[from+n:], val[to:])
		ks.setLen(r, it, &l)
	}
	return it, it.e.stored()[from:][:n:n]
}

// opaqueWasteDivisor lets a shrinking opaque value keep its block until an eighth of its size is unused.
const opaqueWasteDivisor = 8

// suitsOpaque reports whether the item's block is neither too small nor too large for the layout.
func (ks *Keyspace) suitsOpaque(it Item, l *layout) bool {
	switch {
	case it.e.flags() != l.flags:
		return false
	case l.flags&formMask == formLarge:
		_, _, class := it.e.large()
		return l.external <= 1<<class && ks.maps.largeClass(l.external) >= class-1
	}
	unused := classSize(it.sh.mu.pool.classAt(it.r)) - l.size
	return unused >= 0 && unused <= max(wasteMin, l.size/opaqueWasteDivisor)
}

// spliceIntoCopy is Splice for a value that needs a new block.
func (ks *Keyspace) spliceIntoCopy(r Ref, old Item, l layout, from, to, n int) Item {
	val := old.e.stored()
	v := value{layout: l, bytes: val[:min(to, from+n)], kind: kindOf(old.e.kind()), at: old.e.expiry()}
	it := ks.newEntry(old.sh, r.Key(), &v)
	longcopy.Copy(it.e.stored()[from+n:], val[to:])
	it.sh.inheritIdentity(old, it)
	ks.supersede(r, old, it)
	return it
}

// spliceUndo records that the bytes [from, to) have been replaced with n others.
type spliceUndo struct{ from, to, n int }

const spliceUndoSize = int(unsafe.Sizeof(spliceUndo{}))

// spliceLog lists the splices of one large block, oldest first.
type spliceLog struct {
	splices  []spliceUndo
	replaced []byte // the former bytes of all splices
	moved    int    // bytes that rollback has to move
}

// maxUndoMoves is how many times rollback may have to move all bytes of a value.
const maxUndoMoves = 8

func (s *spliceLog) bytes() int { return len(s.splices)*spliceUndoSize + len(s.replaced) }

// recordSplice reports whether a splice may happen in place, and saves what rollback needs. u may be nil. It refuses
// once the records cost more than a copy: the old block is then retained, and its successor needs no records.
func (u *UndoLog) recordSplice(e entry, from, to, n int) bool {
	if u == nil || e.flags()&formMask != formLarge {
		return true
	}
	p, size, _ := e.large()
	b := u.blocks[uintptr(p)]
	if b == nil {
		return true
	}
	if b.bytes()+to-from > size/2 || b.moved > maxUndoMoves*size {
		return false
	}
	if n != to-from {
		b.moved += size - to
	}
	b.splices, b.replaced = append(b.splices, spliceUndo{from, to, n}), append(b.replaced, e.stored()[from:to]...)
	u.bytes += spliceUndoSize + to - from
	u.copied += 2*spliceUndoSize + to - from
	return true
}

// undo reverts the splices of the block at p, which has size bytes, and returns its former size.
func (s *spliceLog) undo(l *large, p unsafe.Pointer, size int) int {
	end := len(s.replaced)
	for _, x := range slices.Backward(s.splices) {
		was := size - x.n + x.to - x.from
		val := bytesAt(p, max(size, was))
		if was != size {
			l.trim(p, len(val), size)
			copy(val[x.to:], val[x.from+x.n:size])
			l.trim(p, was, len(val))
		}
		end -= x.to - x.from
		copy(val[x.from:x.to], s.replaced[end:])
		size = was
	}
	return size
}
