package store

import "unsafe"

// Copying a 100 MB string into a reply is slow and doubles its memory, so it is sent zero-copy. Meanwhile its block is
// pinned: a write to the key allocates a new block, and the last reader frees the old one.

// MinPinLen is the length in bytes of the shortest string worth pinning.
const MinPinLen = 256 << 10

// pin is the reference count of a large block that is read without a latch.
type pin struct {
	readers int
	freed   bool // no key has the block any more
	class   int
	used    int // bytes in use; set when freed
}

// Pinnable reports whether the key exists, and has a string of at least MinPinLen bytes.
func (it Item) Pinnable() bool {
	return it.Exists() && it.e.flags()&formMask == formLarge && it.Len() >= MinPinLen && it.Type() == TypeString
}

// Pin returns the string of a Pinnable item, which stays unchanged until unpin is called. The caller must hold
// the latch for Pin but not for unpin, and must unpin before the keyspace is closed.
func (ks *Keyspace) Pin(it Item) (val []byte, unpin func()) {
	l := &ks.large
	p, _, class := it.e.large()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.pins == nil {
		l.mu.pins = map[unsafe.Pointer]*pin{}
	}
	if l.mu.pins[p] == nil {
		l.mu.pins[p] = &pin{class: class}
		l.pinned.Add(1)
	}
	l.mu.pins[p].readers++
	return it.Value(), func() { l.unpin(p) }
}

// Pinned returns the number of pinned strings.
func (ks *Keyspace) Pinned() int { return int(ks.large.pinned.Load()) }

// OrphanedBytes returns the size of the pinned strings that no key holds any more. Footprint excludes them.
func (ks *Keyspace) OrphanedBytes() int64 { return ks.large.orphaned.Load() }

func (l *large) unpin(p unsafe.Pointer) {
	l.mu.Lock()
	n := l.mu.pins[p]
	n.readers--
	last := n.readers == 0
	if last {
		delete(l.mu.pins, p)
		l.pinned.Add(-1)
	}
	l.mu.Unlock()
	if last && n.freed {
		l.orphaned.Add(-int64(n.used))
		l.maps.resident.Add(int64(l.maps.largeSize(n.used)))
		l.free(p, n.class, n.used)
	}
}

// isPinned reports whether a block is pinned. The caller must hold its key's latch, which prevents new pins.
func (l *large) isPinned(p unsafe.Pointer) bool {
	if l.pinned.Load() == 0 {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.pins[p] != nil
}

// freeLater reports whether a block is pinned and, if so, leaves freeing it to the last reader. Until then it counts as
// a client buffer rather than key memory, so that a slow reader causes no evictions.
func (l *large) freeLater(p unsafe.Pointer, used int) bool {
	if l.pinned.Load() == 0 {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.mu.pins[p]
	if n != nil {
		n.freed, n.used = true, used
		l.orphaned.Add(int64(used))
		l.maps.resident.Add(-int64(l.maps.largeSize(used)))
	}
	return n != nil
}
