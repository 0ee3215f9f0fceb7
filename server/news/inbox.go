package news

import (
	"context"
	"slices"
	"sync"
)

// inbox has the items that have come for this node's clients, until each loop that listens has read them.
type inbox struct {
	n *Node

	mu struct {
		sync.Mutex
		queue
		readers []*Loop
		room    chan struct{} // is there while the inbox is crowded, and closed when that ends
		misses  bool          // items are dropped, until it is no longer crowded
	}
}

// add takes an item of this node.
func (b *inbox) add(it *Item) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.mu.misses || len(b.mu.readers) == 0:
		return
	case len(it.Name)+len(it.Body) > MaxItem:
		b.mu.add(b.aboutSelf(Lost))
		b.mu.add(b.aboutSelf(Back))
	case b.mu.len() > maxWaiting:
		b.n.miss(b.n.opt.Self, "too much is on its way")
		b.mu.misses = true
		b.mu.add(b.aboutSelf(Lost))
	default:
		b.mu.add(it)
	}
	b.added()
}

func (b *inbox) aboutSelf(kind Kind) *Item { return &Item{Kind: kind, Name: []byte(b.n.opt.Self)} }

// force takes an item that must not be dropped.
func (b *inbox) force(it *Item) { b.addFrames(it.appendTo(nil)) }

// addFrames takes items of another node, whose stream waits while the inbox is crowded.
func (b *inbox) addFrames(p []byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(p) > 0 && len(b.mu.readers) > 0 {
		b.mu.addFrames(p)
		b.added()
	}
}

// added follows new items. The caller holds the lock.
func (b *inbox) added() {
	if b.mu.room == nil && b.mu.len() > highWater {
		b.mu.room = make(chan struct{})
		b.n.crowded.Add(1)
	}
	for _, l := range b.mu.readers {
		l.wake()
	}
}

func (b *inbox) isCrowded() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.room != nil
}

func (b *inbox) awaitRoom(ctx context.Context) {
	b.mu.Lock()
	room := b.mu.room
	b.mu.Unlock()
	if room != nil {
		select {
		case <-room:
		case <-ctx.Done():
		}
	}
}

// join has a loop read what comes from now on, and returns that offset.
func (b *inbox) join(l *Loop) uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.readers, l.read = append(b.mu.readers, l), b.mu.end
	return b.mu.end
}

func (b *inbox) leave(l *Loop) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.readers = slices.DeleteFunc(b.mu.readers, func(r *Loop) bool { return r == l })
	b.tidy()
}

// next notes how far a loop has read, and returns frames that follow.
func (b *inbox) next(l *Loop, at uint64) []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	if at != l.read {
		l.read = at
		b.tidy()
	}
	return b.mu.from(at)
}

func (b *inbox) end() uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.end
}

// tidy drops what all have read. The caller holds the lock.
func (b *inbox) tidy() {
	least := b.mu.end
	for _, l := range b.mu.readers {
		least = min(least, l.read)
	}
	if b.mu.drop(least); b.mu.room == nil || b.mu.len() > highWater/2 {
		return
	}
	close(b.mu.room)
	b.mu.room = nil
	b.n.crowded.Add(-1)
	if b.mu.misses && len(b.mu.readers) > 0 {
		b.mu.add(b.aboutSelf(Back))
	}
	b.mu.misses = false
	b.n.wakeAll()
}
