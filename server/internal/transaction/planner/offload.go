package planner

import (
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/writeid"
)

// offloadMin is the total reply size in bytes from which the next stage is computed on another goroutine.
const offloadMin = 256 << 10

// offloadedStage is the result of a background computation.
type offloadedStage = atomic.Pointer[stage]

// SetID sets the ID for [Planner.Resume].
func (w *work) SetID(id writeid.ID) { w.id = id }

// offload computes a call's next stage in the background if that may be slow, and reports whether it does.
func (w *work) offload(c *call) bool {
	n := 0
	for _, reply := range c.replies {
		n += len(reply)
	}
	mayBeSlow := n >= offloadMin || c.composed && c.Row.HasUnboundedWork(c.Args)
	if !mayBeSlow || w.planner.Go == nil || w.id == (writeid.ID{}) {
		return false
	}
	t, then, got, m, id := new(offloadedStage), c.stage.then, c.replies, w.planner, w.id
	c.offloaded = t
	m.Go(func() {
		m.long.Lock() // one at a time, to limit CPU use
		next := then(got)
		m.long.Unlock()
		t.Store(&next)
		m.Resume(id)
	})
	return true
}

// pollOffloaded reports whether the next stage is still being computed, and enters it once it is ready.
func (c *call) pollOffloaded() bool {
	if t := c.offloaded; t != nil && t.Load() != nil {
		c.offloaded = nil
		c.enter(*t.Load())
	}
	return c.offloaded != nil
}
