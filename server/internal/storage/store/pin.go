package store

import "unsafe"

// Pins.
//
// To copy a string of 100 MB for a reply takes long, and as much memory again. So it is sent from where it lies. Until that is done, its block is pinned: it is neither
// changed nor freed. A write to the key gives the key another block, and the last reader frees the old one.

// PinFrom is the least length in bytes of a string that is worth pinning.
const PinFrom = 256 << 10

// pin is a large block that somebody reads without a lock.
type pin struct {
	readers int
	freed   bool // no key has the block any more
	class   int
	used    int // bytes, once it has been freed
}

// Pin returns the value of a string of PinFrom bytes or more. The bytes stay as they are until unpin is called, which needs no lock, and must happen before the keyspace
// is closed. Under the lock.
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

// Pinned is how many strings are pinned.
func (ks *Keyspace) Pinned() int { return int(ks.large.pinned.Load()) }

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
		l.maps.resident.Add(int64(l.maps.largeSize(n.used)))
		l.free(p, n.class, n.used)
	}
}

// isPinned reports whether a block must stay as it is. The lock of its key's slot is held, so nobody pins it meanwhile.
func (l *large) isPinned(p unsafe.Pointer) bool {
	if l.pinned.Load() == 0 {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.pins[p] != nil
}

// freeLater leaves it to the last reader to free a block, and reports whether there is one. Until then, the block counts as a buffer of that client, and not as memory of
// keys. Otherwise other keys would be evicted because a client reads slowly.
func (l *large) freeLater(p unsafe.Pointer, used int) bool {
	if l.pinned.Load() == 0 {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	n := l.mu.pins[p]
	if n != nil {
		n.freed, n.used = true, used
		l.maps.resident.Add(-int64(l.maps.largeSize(used)))
	}
	return n != nil
}
