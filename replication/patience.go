package replication

import "time"

// A replica that is overloaded falls silent now and then, although its node keeps its lease. Each time, the map has to take it out of sync and put it back, and
// it may need a full sync, which adds to its load. So from the second time on it gets twice as long to answer. Silences in which its node is silent as
// well do not count, and a node that is down gets no such time.

const (
	// mostDoublings is how often the time doubles at most. Writes wait as long, and so do requests behind transactions, which fail after --hold.
	mostDoublings = 2
	// silencesKept is for how long silences are remembered after the last one, in multiples of NodeTimeout.
	silencesKept = 120
)

// silences counts how often a replica has been silent while its node was up.
type silences struct {
	count       int
	last        time.Duration // when the last one ended
	incarnation uint64        // of the process that they were of
	down        bool          // the node has not been up all the time since the replica fell silent
	untold      bool          // see [Sender.Slow]
}

// ended notes that a silent replica is heard again.
func (q *silences) ended(now time.Duration, incarnation uint64) {
	if incarnation != q.incarnation {
		*q = silences{incarnation: incarnation}
	} else if !q.down {
		q.count, q.last = q.count+1, now
		q.untold = q.count > 1
	}
	q.down = false
}

// tick forgets old silences.
func (q *silences) tick(now, nodeTimeout time.Duration, incarnation uint64, silent bool) {
	if !silent && (incarnation != q.incarnation || now-q.last > silencesKept*nodeTimeout) {
		*q = silences{incarnation: incarnation}
	}
}

// longer is the replica's time to answer, given the usual one.
func (q *silences) longer(usual time.Duration) time.Duration {
	return usual << min(max(q.count-1, 0), mostDoublings)
}

// Slow is called after each Tick, and told whether the replica's node asks for its leases in time. It reports, once for each time, that the replica has been silent
// again, how often it has been, and how long it may take to answer from now on.
func (s *Sender) Slow(up bool) (times int, patience time.Duration, again bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := &s.mu.silences
	q.down = s.mu.silent && (q.down || !up)
	again, q.untold = q.untold, false
	return q.count, q.longer(s.opt.NodeTimeout * silentAfter / 8), again
}
