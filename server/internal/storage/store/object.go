package store

import "time"

// Object is a large collection with its own memory. The keyspace stores, accounts for and frees it opaquely.
type Object interface {
	Type() Type
	Encoding() Encoding
	Size() int // memory in bytes

	// Release frees about budget members, and reports whether nothing is left. It is called repeatedly under the
	// shard's latch, so that huge collections are freed incrementally.
	Release(budget int) (done bool)

	// Evacuate moves about budget members out of marked pages (see compact.go), from the cursor from (initially 0). It
	// returns the number visited and the next cursor, or 0 at the end. It is called under the latch, but the object may
	// have changed between calls.
	Evacuate(from uint64, budget int) (looked int, next uint64)
}

// objects holds a shard's Objects. Entries refer to them by index, because pool memory must not point into the Go heap.
type objects struct {
	all  []Object
	free []uint32
}

func (o *objects) add(obj Object) uint32 {
	if n := len(o.free); n > 0 {
		h := o.free[n-1]
		o.free = o.free[:n-1]
		o.all[h] = obj
		return h
	}
	o.all = append(o.all, obj)
	return uint32(len(o.all) - 1)
}

func (o *objects) get(h uint32) Object { return o.all[h] }

func (o *objects) remove(h uint32) Object {
	obj := o.all[h]
	o.all[h] = nil
	o.free = append(o.free, h)
	if t, ok := obj.(*hashTable); ok {
		t.unschedule()
	}
	return obj
}

// Objects returns the number of keys that have an [Object]. The caller must hold no latch.
func (ks *Keyspace) Objects() (n int64) {
	for i := range ks.shards {
		sh := &ks.shards[i]
		sh.mu.Lock()
		n += int64(len(sh.mu.objects.all) - len(sh.mu.objects.free))
		sh.mu.Unlock()
	}
	return n
}

// lazyFreeQueue holds deleted collections and flushed tables until MaintainSlice frees them. MemoryUsed excludes them.
type lazyFreeQueue struct {
	objects []Object
	tables  []table
	bytes   int // approximate memory still held

	released uint64 // total objects and tables freed
}

const (
	releaseAtOnce = 64  // members of a deleted collection that are freed synchronously
	releaseStep   = 256 // keys or members freed per latch hold: tens of microseconds
)

// freeObject unregisters an object and frees it lazily, unless the undo log retains it. It returns the object's size.
func (sh *shard) freeObject(h uint32) (bytes int) {
	obj := sh.mu.objects.remove(h)
	bytes = obj.Size()
	if n := sh.mu.undo; n == nil || !n.retainObject(obj) {
		sh.freeLazily(obj)
	}
	return bytes
}

// freeLazily frees an object that no key holds: a small one at once, a large one in the background.
func (sh *shard) freeLazily(obj Object) {
	if !obj.Release(releaseAtOnce) {
		sh.mu.lazyFree.objects = append(sh.mu.lazyFree.objects, obj)
		sh.mu.lazyFree.bytes += obj.Size()
	}
}

// release does one step of lazy freeing, and reports whether it found any work. The caller must hold the latch.
func (ks *Keyspace) release(sh *shard) (some bool) {
	g := &sh.mu.lazyFree
	if n := len(g.objects); n > 0 {
		obj := g.objects[n-1]
		before := obj.Size()
		done := obj.Release(releaseStep)
		if done {
			g.objects[n-1] = nil
			g.objects = g.objects[:n-1]
			g.bytes -= before
			g.released++
		} else {
			g.bytes -= before - obj.Size()
		}
	} else if n := len(g.tables); n > 0 {
		t := &g.tables[n-1]
		g.bytes -= ks.releaseTable(sh, t, releaseStep)
		if t.released() {
			g.tables[n-1] = table{}
			g.tables = g.tables[:n-1]
			g.released++
		}
	} else {
		return false
	}
	if len(g.objects) == 0 && len(g.tables) == 0 {
		g.bytes, g.tables = 0, nil // a flush queues a table for each slot and database
	}
	return true
}

// releaseTable frees about n entries of a detached table, by segment from the highest hash, and returns the bytes.
func (ks *Keyspace) releaseTable(sh *shard, t *table, n int) (bytes int) {
	p := &sh.mu.pool
	for !t.released() && n > 0 {
		s := &t.root
		if t.depth > 0 {
			t.root.n-- // root.n counts the remaining directory entries
			first, _ := t.copies(uint64(t.root.n) << (64 - t.depth))
			t.root.n = uint32(first)
			s = t.entryAt(first)
		}
		s.each(p, func(_ uint32, r ref) {
			bytes += ks.freeEntry(Item{e: entry{p.at(r)}, sh: sh, r: r})
		})
		n -= max(1, int(s.used)) // a segment may be empty
		t.keys -= s.used
		bytes += segmentBytes(s.n)
		p.freeSegment(s.at, s.n)
		s.used = 0
	}
	return bytes
}

// released reports whether nothing is left of a table that is being released.
func (t *table) released() bool {
	if t.depth > 0 {
		return t.root.n == 0
	}
	return t.keys == 0
}

// detach empties t, and queues its former contents, whose size is bytes, for lazy freeing. It frees nothing itself,
// because callers drop thousands of slots in a row, and even a few keys of each would add up to seconds.
func (sh *shard) detach(t *table, bytes int) {
	old := *t
	*t = table{}
	if old.depth > 0 {
		old.root.n = 1 << old.depth
	}
	g := &sh.mu.lazyFree
	g.tables, g.bytes = append(g.tables, old), g.bytes+bytes
}

// ReleaseSlice does only the lazy freeing of MaintainSlice, which makes memory reusable and gains nothing from being
// postponed. It neither compacts nor returns pages to the OS. The caller must hold no latch.
func (ks *Keyspace) ReleaseSlice(budget time.Duration) (more bool) {
	m := &ks.maintainer
	if !m.TryLock() {
		return false
	}
	defer m.Unlock()
	start := time.Now()
	for quiet := 0; quiet < Shards; {
		quiet++
		for hold := 0; hold < maintainSteps && ks.releaseIn(m.releaseShard); hold++ {
			if quiet = 0; time.Since(start) >= budget {
				break
			}
		}
		m.releaseShard = (m.releaseShard + 1) % Shards
		if quiet == 0 && time.Since(start) >= budget {
			return true
		}
	}
	return false
}

// releaseIn calls release under the latch of the shard with the given index.
func (ks *Keyspace) releaseIn(index int) (some bool) {
	sh := &ks.shards[index]
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return ks.release(sh)
}
