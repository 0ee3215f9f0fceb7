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
type WorkBudget struct {
	size    func() int64         // returns the limit in bytes
	timeout func() time.Duration // longest wait without progress
	mu      struct {
		sync.Mutex // no other lock is acquired under it
		used       int64
		queue      []*budgetWaiter
		lastGrant  time.Time
	}
}

type budgetWaiter struct {
	n     int64
	ready chan struct{} // closed when the n bytes are granted
}

const errBudgetExhausted = "ERR working memory is exhausted by other large commands, try again later"

// NewWorkBudget returns a budget. It calls size and timeout on each use, because settings may change.
func NewWorkBudget(size func() int64, timeout func() time.Duration) *WorkBudget {
	return &WorkBudget{size: size, timeout: timeout}
}

// fits reports whether a command that holds has bytes may acquire n more. The caller must hold w.mu.
func (w *WorkBudget) fits(n, has int64) bool { return w.mu.used == has || w.mu.used+n <= w.size() }

// TryAcquire acquires n bytes if they are free and no command is waiting.
func (w *WorkBudget) TryAcquire(n int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.mu.queue) > 0 || !w.fits(n, 0) {
		return false
	}
	w.mu.used += n
	return true
}

// grow acquires n more bytes for a command that holds has bytes. It does not wait.
func (w *WorkBudget) grow(n, has int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.fits(n, has) {
		return false
	}
	w.mu.used += n
	return true
}

// Charge acquires n bytes that are already in use, even beyond the limit.
func (w *WorkBudget) Charge(n int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.used += n
}

// acquire waits for n bytes, and returns false on timeout. The caller must hold no budget and no latch.
func (w *WorkBudget) acquire(n int64) bool {
	if w.TryAcquire(n) {
		return true
	}
	waiter := &budgetWaiter{n, make(chan struct{})}
	w.mu.Lock()
	w.mu.queue = append(w.mu.queue, waiter)
	w.grantWaiting()
	w.mu.Unlock()
	timer := time.NewTimer(w.timeout())
	defer timer.Stop()
	for {
		select {
		case <-waiter.ready:
			return true
		case <-timer.C:
		}
		w.mu.Lock()
		left := w.timeout() - time.Since(w.mu.lastGrant)
		w.mu.Unlock()
		if left <= 0 {
			break
		}
		timer.Reset(left)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.Index(w.mu.queue, waiter)
	if i < 0 {
		return true // granted just after the timeout
	}
	w.mu.queue = slices.Delete(w.mu.queue, i, i+1)
	w.grantWaiting() // later waiters may need less
	return false
}

// Release returns n bytes to the budget.
func (w *WorkBudget) Release(n int64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.mu.used -= n
	w.grantWaiting()
}

// grantWaiting serves waiters in FIFO order. The caller must hold w.mu.
func (w *WorkBudget) grantWaiting() {
	n := 0
	for ; n < len(w.mu.queue) && w.fits(w.mu.queue[n].n, 0); n++ {
		w.mu.used += w.mu.queue[n].n
		w.mu.lastGrant = time.Now()
		close(w.mu.queue[n].ready)
	}
	w.mu.queue = slices.Delete(w.mu.queue, 0, n)
}

// Usage returns the bytes in use and the number of waiting commands.
func (w *WorkBudget) Usage() (bytes int64, waiting int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.mu.used, len(w.mu.queue)
}

// AcquireBudget ensures that the command holds n bytes, releasing its share before it waits. On timeout it replies with
// an error. Only workers that hold no latch may call it.
func AcquireBudget(c *Ctx, n int) bool {
	if hasBudget(c, n) {
		return true
	}
	c.ReleaseBudget()
	if !c.WorkBudget.acquire(int64(n)) {
		c.Out.Error(errBudgetExhausted)
		return false
	}
	c.budgetHeld = int64(n)
	return true
}

// hasBudget reports whether the command holds at least n bytes, or the budget is unlimited.
func hasBudget(c *Ctx, n int) bool { return c.WorkBudget == nil || int64(n) <= c.budgetHeld }

// growBudget raises the command's share to n bytes without waiting, and reports whether it could.
func growBudget(c *Ctx, n int) bool {
	const step = 1 << 20 // extra bytes, to amortize the locking
	if hasBudget(c, n) {
		return true
	}
	more := int64(n) - c.budgetHeld + step
	if !c.WorkBudget.grow(more, c.budgetHeld) {
		return false
	}
	c.budgetHeld += more
	return true
}

// BudgetHeld returns the bytes that the command holds of the WorkBudget.
func (c *Ctx) BudgetHeld() int64 { return c.budgetHeld }

// ReleaseBudget releases the command's share. A caller that sets WorkBudget must call it after each command.
func (c *Ctx) ReleaseBudget() {
	if c.budgetHeld > 0 {
		c.WorkBudget.Release(c.budgetHeld)
		c.budgetHeld = 0
	}
}
