package ledger

import (
	"math"
	"time"
)

const (
	// publishBytes is how far an event loop's charges may differ from what the other loops see.
	publishBytes = 128 << 10
	// publishAtEnd is the same at the end of a batch. Small requests thus never write to shared memory.
	publishAtEnd = 16 << 10

	// shareDivisor gives the part of the memory below the soft mark that one client or link may fill unasked. As others
	// fill theirs, the shares shrink, so that some memory always remains: the dynamic thresholds of Choudhury and
	// Hahne.
	shareDivisor = 4
)

// Loop is an event loop's view of the ledger. Only that loop's goroutine may use it.
type Loop struct {
	ledger *Ledger
	now    time.Duration // when the batch began

	bytes, published [loopAccounts]int64
	drift            int64 // sum of the sizes of the changes since the last publish

	share         int
	tight, paused bool
}

// AddLoop initializes the view of an event loop.
func (l *Ledger) AddLoop(lp *Loop) {
	lp.ledger = l
	lp.refresh()
}

// Ledger returns the node's ledger.
func (lp *Loop) Ledger() *Ledger { return lp.ledger }

// BeginBatch brings the view up to date. now is on the clock of [Options.Now].
func (lp *Loop) BeginBatch(now time.Duration) {
	l := lp.ledger
	lp.now = now
	if at := l.sampledAt.Load(); (at == 0 || now-time.Duration(at) >= SampleInterval) && l.sampledAt.CompareAndSwap(at, int64(now)) {
		l.sample()
		l.review()
	}
	lp.refresh()
}

// EndBatch shows the loop's charges to the others. It follows the batch's writes.
func (lp *Loop) EndBatch() {
	if lp.drift == 0 {
		return
	}
	lp.drift = 0
	var sum int64
	for a, n := range lp.bytes {
		sum += n
		lp.drift += abs(n - lp.published[a])
	}
	if lp.drift >= publishAtEnd || lp.drift > 0 && sum == 0 {
		lp.Publish()
	}
}

// Add changes the charge to an account by n bytes.
func (lp *Loop) Add(a Account, n int) {
	lp.add(a, n)
	lp.publishIfDue()
}

func (lp *Loop) add(a Account, n int) {
	lp.bytes[a] += int64(n)
	lp.drift += abs(int64(n))
}

// promise records n bytes that the caller adds to the ledger's Promised itself.
func (lp *Loop) promise(n int64) {
	lp.bytes[Promised] += n
	lp.published[Promised] += n
}

func (lp *Loop) publishIfDue() {
	if lp.drift >= publishBytes {
		lp.Publish()
	}
}

func abs(n int64) int64 { return max(n, -n) }

// Charge is what one component has charged to an account. The zero value is none.
type Charge struct{ bytes int }

// Set replaces a charge by one of n bytes.
func (lp *Loop) Set(c *Charge, a Account, n int) {
	if n != c.bytes {
		lp.Add(a, n-c.bytes)
		c.bytes = n
	}
}

// Publish shows the loop's exact charges to the others, who otherwise see them up to publishAtEnd bytes off.
func (lp *Loop) Publish() {
	l := lp.ledger
	for a, n := range lp.bytes {
		if n != lp.published[a] {
			l.bytes[a].Add(n - lp.published[a])
		}
	}
	lp.published, lp.drift = lp.bytes, 0
	if l.Tight() || l.overSince.Load() != 0 {
		l.review()
	}
	lp.refresh()
}

func (lp *Loop) refresh() {
	const maxShare = 1 << 30
	l := lp.ledger
	m := l.marks.Load()
	free := m.Soft - l.committed()
	lp.share = int(min(max(free/shareDivisor, Unit), maxShare))
	// If the pause has not helped by then, the memory is not the clients', and they should not wait for it.
	since := time.Duration(l.overSince.Load())
	lp.paused = since != 0 && lp.now-since < m.hold
	lp.tight = free < 0 || lp.paused || l.waiting.Load() > 0
}

// Share returns how many bytes one client or link may buffer before it waits for its own buffers to drain.
func (lp *Loop) Share() int { return lp.share }

// Tight reports whether a client must call [Holder.Acquire] before a command whose reply is probably large.
func (lp *Loop) Tight() bool { return lp.tight }

// Paused reports whether the hard mark is exceeded. Clients then run no commands on keys, and links read little.
func (lp *Loop) Paused() bool { return lp.paused }

// Waits reports whether anything on the node waits for memory, so that the loop must keep sampling.
func (lp *Loop) Waits() bool {
	return lp.paused || lp.tight && (lp.ledger.waiting.Load() > 0 || lp.ledger.Lags())
}

// Draining reports whether memory will be freed while the links pause: clients have much to read, or long commands run.
func (lp *Loop) Draining() bool {
	l := lp.ledger
	return l.bytes[Replies].Load() > l.marks.Load().Soft/2 || l.bytes[Work].Load() > 0
}

// PoolBytes returns how much unused memory the buffer pool of each of that many event loops may keep.
func (lp *Loop) PoolBytes(loops int) int {
	const least, most, divisor = 2 << 20, 128 << 20, 2
	return int(min(max(lp.ledger.marks.Load().Soft/divisor/int64(loops), least), most))
}

// LargestValue returns the length of the longest argument that the node can take.
func (lp *Loop) LargestValue() int { return int(min(lp.ledger.marks.Load().LargestValue, math.MaxInt)) }

// Exhausted reports whether n more bytes would not fit in addition to the keys.
func (lp *Loop) Exhausted(n int) bool {
	return lp.tight && lp.ledger.used()+int64(n) > lp.ledger.marks.Load().Spare
}

// Soft returns the soft mark.
func (lp *Loop) Soft() int { return int(min(lp.ledger.marks.Load().Soft, math.MaxInt)) }
