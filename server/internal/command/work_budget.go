package command

import (
	"slices"
	"sync"
	"time"
)

// WorkBudget limits the working memory of a node's offloaded commands. It is a weighted FIFO semaphore, whose waiters
// time out only if the queue makes no progress.
//
// It cannot deadlock, because a waiting command holds neither budget nor latches. A command that cannot grow its share
// releases it, waits for twice as much, and restarts. A sole user may exceed the limit, so oversized commands run one
// at a time.
type Workroom struct {
	size     func() int64         // bytes
	patience func() time.Duration // longest wait without progress
	mu       struct {
		sync.Mutex // leaf lock
		taken      int64
		line       []*roomWait
		moved      time.Time
	}
}

type roomWait struct {
	n     int64
	ready chan struct{} // closed when the n bytes are granted
}

const errNoWorkroom = "ERR other commands use all the memory that there is for their work, try again later"

// NewWorkBudget returns a budget. It calls size and timeout on each use, because settings may change.
func NewWorkroom(size func() int64, patience func() time.Duration) *Workroom {
	return &Workroom{size: size, patience: patience}
}

// fits reports whether a command that holds has bytes may acquire n more. The caller must hold w.mu.
func (w *Workroom) fits(n, has int64) bool { return w.mu.taken == has || w.mu.taken+n <= w.size() }

// TryAcquire acquires n bytes if they are free and no command is waiting.
func (w *Workroom) Try(n int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.mu.line) > 0 || !w.fits(n, 0) {
		return false
	}
	w.mu.taken += n
	return true
}

// grow acquires n more bytes for a command that holds has bytes. It does not wait.
func (w *Workroom) grow(n, has int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.fits(n, has) {
		return false
	}
	w.mu.taken += n
	return true
}

// acquire waits for n bytes, and returns false on timeout. The caller must hold no budget and no latch.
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
		return true // granted just after the timeout
	}
	w.mu.line = slices.Delete(w.mu.line, i, i+1)
	w.serve() // later waiters may need less
	return false
}

// Release returns n bytes to the budget.
func (w *Workroom) Give(n int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.taken -= n
	w.serve()
}

// grantWaiting serves waiters in FIFO order. The caller must hold w.mu.
func (w *Workroom) serve() {
	n := 0
	for ; n < len(w.mu.line) && w.fits(w.mu.line[n].n, 0); n++ {
		w.mu.taken += w.mu.line[n].n
		w.mu.moved = time.Now()
		close(w.mu.line[n].ready)
	}
	w.mu.line = slices.Delete(w.mu.line, 0, n)
}

// Usage returns the bytes in use and the number of waiting commands.
func (w *Workroom) Taken() (bytes int64, waiting int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.taken, len(w.mu.line)
}

// acquireBudget ensures that the command holds n bytes, releasing its share before it waits. On timeout it replies with
// an error. Only workers that hold no latch may call it.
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

// hasBudget reports whether the command holds at least n bytes, or the budget is unlimited.
func hasWorkroom(c *Ctx, n int) bool { return c.Workroom == nil || int64(n) <= c.room }

// growBudget raises the command's share to n bytes without waiting, and reports whether it could.
func growRoom(c *Ctx, n int) bool {
	const step = 1 << 20 // extra bytes, to amortize the locking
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

// BudgetHeld returns the bytes that the command holds of the WorkBudget.
func (c *Ctx) Room() int64 { return c.room }

// ReleaseBudget releases the command's share. A caller that sets WorkBudget must call it after each command.
func (c *Ctx) LeaveRoom() {
	if c.room > 0 {
		c.Workroom.Give(c.room)
		c.room = 0
	}
}
