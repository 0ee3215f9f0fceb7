package command

import (
	"slices"
	"sync"
	"time"
)

// Workroom is the memory that the commands of a node share for their work: copies of what they read, tables, and results
// that grow. If it is used up, a command waits for its turn, as long as the line moves.
//
// There can be no deadlock, because a run that waits holds no memory of the Workroom, and no lock. If a run needs more in
// the middle of its work and there is no more, it gives everything back, waits for twice as much, and begins again. A run
// that is alone gets as much as it asks for. So even commands that need more than all of it are done, one after another.
type Workroom struct {
	size     func() int64         // bytes
	patience func() time.Duration // of who waits
	mu       struct {
		sync.Mutex // leaf
		taken      int64
		line       []*roomWait
		moved      time.Time // when a waiting run last got its memory
	}
}

type roomWait struct {
	n     int64
	ready chan struct{} // closed once n bytes are taken for it
}

// errNoWorkroom is the reply to who has waited in vain.
const errNoWorkroom = "ERR other commands use all the memory that there is for their work, try again later"

// NewWorkroom makes a Workroom. Both functions are called whenever memory is taken, because settings may change.
func NewWorkroom(size func() int64, patience func() time.Duration) *Workroom {
	return &Workroom{size: size, patience: patience}
}

// fits reports whether n bytes more may be taken by somebody who has so many. Under the lock.
func (w *Workroom) fits(n, has int64) bool { return w.mu.taken == has || w.mu.taken+n <= w.size() }

// Try takes n bytes if nobody has to wait for them.
func (w *Workroom) Try(n int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.mu.line) > 0 || !w.fits(n, 0) {
		return false
	}
	w.mu.taken += n
	return true
}

// grow takes n bytes for a run that already has some. It does not wait.
func (w *Workroom) grow(n, has int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.fits(n, has) {
		return false
	}
	w.mu.taken += n
	return true
}

// take waits for n bytes, and returns false if there are none in time. The caller has none yet, and holds no lock.
func (w *Workroom) take(n int64) bool {
	if w.Try(n) {
		return true
	}
	me := &roomWait{n, make(chan struct{})}
	w.mu.Lock()
	w.mu.line = append(w.mu.line, me)
	w.serve()
	w.mu.Unlock()
	late := time.NewTimer(w.patience())
	defer late.Stop()
	for {
		select {
		case <-me.ready:
			return true
		case <-late.C:
		}
		w.mu.Lock()
		left := w.patience() - time.Since(w.mu.moved)
		w.mu.Unlock()
		if left <= 0 {
			break
		}
		late.Reset(left)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.Index(w.mu.line, me)
	if i < 0 {
		return true // just now
	}
	w.mu.line = slices.Delete(w.mu.line, i, i+1)
	w.serve() // those behind may need less
	return false
}

// Give gives n bytes back.
func (w *Workroom) Give(n int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.taken -= n
	w.serve()
}

// serve gives waiting runs what they need, in the order in which they came. The caller holds the lock.
func (w *Workroom) serve() {
	n := 0
	for ; n < len(w.mu.line) && w.fits(w.mu.line[n].n, 0); n++ {
		w.mu.taken += w.mu.line[n].n
		w.mu.moved = time.Now()
		close(w.mu.line[n].ready)
	}
	w.mu.line = slices.Delete(w.mu.line, 0, n)
}

// Taken is how many bytes are taken, and how many runs wait for some.
func (w *Workroom) Taken() (bytes int64, waiting int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.taken, len(w.mu.line)
}

// needRoom gives back the memory that the run has, waits for n bytes, and replies the error if there are none in time. It
// is for workers, which hold no locks.
func needRoom(c *Ctx, n int) bool {
	if hasWorkroom(c, n) {
		return true
	}
	c.LeaveRoom()
	if !c.Workroom.take(int64(n)) {
		c.Out.Error(errNoWorkroom)
		return false
	}
	c.room = int64(n)
	return true
}

// hasWorkroom reports whether the run has room for n bytes, or needs not ask.
func hasWorkroom(c *Ctx, n int) bool { return c.Workroom == nil || int64(n) <= c.room }

// growRoom enlarges the run's memory to n bytes, and returns false if others have the rest.
func growRoom(c *Ctx, n int) bool {
	const step = 1 << 20 // bytes: little against any workroom, and much against the cost of asking
	if hasWorkroom(c, n) {
		return true
	}
	more := int64(n) - c.room + step
	if !c.Workroom.grow(more, c.room) {
		return false
	}
	c.room += more
	return true
}

// Room is how many bytes of the workroom the run has.
func (c *Ctx) Room() int64 { return c.room }

// LeaveRoom gives back the memory that the run has. Whoever has given the run a Workroom must call it when the run has
// ended.
func (c *Ctx) LeaveRoom() {
	if c.room > 0 {
		c.Workroom.Give(c.room)
		c.room = 0
	}
}
