package planner

import (
	"sync"

	"github.com/ringcache/ringcache/internal/writeid"
)

// Work that takes long is done on another goroutine. Meanwhile, the transaction asks for no steps.

// longWork is the size in bytes of replies from which on it may take long to work with them.
const longWork = 256 << 10

// thought is a stage that is worked out beside.
type thought struct {
	sync.Mutex
	done bool
	next stage
}

// Name is told what [Maker.GoOn] calls the work.
func (w *work) Name(id writeid.ID) { w.id = id }

// leaves has the next stage of a call worked out beside, if that may take long.
func (w *work) leaves(c *call) bool {
	n := 0
	for _, reply := range c.got {
		n += len(reply)
	}
	if n < longWork || w.m.Go == nil || w.id == (writeid.ID{}) {
		return false
	}
	t, then, got, m, id := new(thought), c.stage.then, c.got, w.m, w.id
	c.thought = t
	m.Go(func() {
		m.long.Lock() // one after the other: the node has more to do
		next := then(got)
		m.long.Unlock()
		t.Lock()
		t.next, t.done = next, true
		t.Unlock()
		m.GoOn(id)
	})
	return true
}

// thinks reports whether the next stage of a call is still worked out, and otherwise enters it if there was one.
func (c *call) thinks() bool {
	t := c.thought
	if t == nil {
		return false
	}
	t.Lock()
	defer t.Unlock()
	if !t.done {
		return true
	}
	c.thought = nil
	c.enter(t.next)
	return false
}
