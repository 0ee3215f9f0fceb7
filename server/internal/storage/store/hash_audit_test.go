package store

import "fmt"

// auditPool checks the dictionary, the field heap, and the hash's position in the shard's expiry heap.
func (t *hashTable) auditPool() (inPool int, err error) {
	a := tableAudit{ks: t.ks, sh: t.sh, t: &t.t, seen: map[string]bool{}, releasing: t.releasing}
	if err := a.run(); err != nil {
		return 0, err
	}
	if t.releasing {
		return a.inPool, nil
	}
	all := t.due.all(&t.allocator)
	heap := 0
	if t.due.at.large != 0 {
		heap = testSystem.largeSize(int(t.due.at.n))
	} else if t.due.at.at != 0 {
		heap = t.blockSize(ref(t.due.at.at))
		a.inPool += heap
	}
	if want := a.bytes + heap + hashTableCost; want != t.bytes || a.volatile != t.volatile || len(all) != t.volatile {
		return 0, fmt.Errorf("%d bytes, %d volatile, %d in the heap; it has %d, %d", t.bytes, t.volatile, len(all), want, a.volatile)
	}
	for i, f := range all {
		e := entry{t.at(f.entry)}
		if e.expiry() != f.when() || int(e.access()) != i/heapPosGranularity || i > 0 && all[(i-1)/2].when() > f.when() {
			return 0, fmt.Errorf("position %d of the heap: %q, at %d, entry %d, group %d", i, e.key(), f.when(), e.expiry(), e.access())
		}
		if f.when() > t.latest {
			return 0, fmt.Errorf("%q expires at %d, after the latest %d", e.key(), f.when(), t.latest)
		}
	}
	return a.inPool, t.auditSchedule()
}

// auditSchedule checks that the hash is in the shard's expiry heap if and only if it has field expiries.
func (t *hashTable) auditSchedule() error {
	x := &t.sh.mu.dueHashes
	if t.due.n == 0 {
		if t.heapPos != 0 {
			return fmt.Errorf("a hash without expiries is due")
		}
		return nil
	}
	if t.heapPos == 0 {
		if it, _ := t.ks.findHashKey(t); !it.Exists() {
			return nil // it was flushed, and waits to be freed
		}
	}
	if t.heapPos == 0 || int(t.heapPos) > len(x.heap) {
		return fmt.Errorf("a hash with expiries has the position %d of %d", t.heapPos, len(x.heap))
	}
	me := x.heap[t.heapPos-1]
	if t.sh.mu.objects.get(me.object) != Object(t) {
		return fmt.Errorf("position %d is another's", t.heapPos)
	}
	if up := (t.heapPos - 2) / 2; t.heapPos > 1 && x.heap[up].at > me.at {
		return fmt.Errorf("position %d is due before the one above it", t.heapPos)
	}
	if first := t.sh.fieldsDue.Load(); first != x.heap[0].at {
		return fmt.Errorf("the first is due at %d, published is %d", x.heap[0].at, first)
	}
	return nil
}
