package lua

import "sync"

// quotaExempt is how many bytes a run may use without drawing on its Quota, so that large runs cannot fail small ones.
const quotaExempt = 1 << 20

// Quota limits the combined memory of concurrent runs. It is safe for concurrent use.
type Quota struct {
	mu   sync.Mutex
	size int
	free int
}

// NewQuota returns a Quota of the given number of bytes.
func NewQuota(bytes int) *Quota { return &Quota{size: bytes, free: bytes} }

// Used returns how many bytes the runs have drawn.
func (q *Quota) Used() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.size - q.free
}

// acquire takes up to most bytes and returns their number. It takes none if fewer than least are free.
func (q *Quota) acquire(least, most int) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.free < least {
		return 0
	}
	n := min(most, q.free)
	q.free -= n
	return n
}

func (q *Quota) release(n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.free += n
}

// UseQuota makes the run draw its memory from q until [State.Clean], in place of the memory budget of [State.Ready].
// Call it after Ready. A run that q cannot satisfy gets the same error as one that exceeds the State's limit.
func (st *State) UseQuota(q *Quota) {
	st.mem.quota, st.mem.runLimit = q, min(quotaExempt, st.mem.limit)
}

// grow raises the run's limit toward twice its reachable bytes, and reports whether they are within 80% of it.
func (m *memory) grow(reachable int) bool {
	least, most := reachable+reachable/4, min(2*reachable, m.limit)
	if most > m.runLimit {
		n := m.quota.acquire(least-m.runLimit, most-m.runLimit)
		m.acquired += n
		m.runLimit += n
	}
	return m.runLimit >= least
}
