package clusterview

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

const topicStats = "stats"

// While a slot changes primary, its keys may be counted twice or not at all. The nodes are then polled again every
// totalsRetry, for up to totalsTimeout.
const (
	totalsRetry   = 50 * time.Millisecond
	totalsTimeout = 2 * time.Second
)

// totals lets concurrent callers share one poll of the nodes, since many clients send INFO when they connect.
type totals struct {
	begun atomic.Uint64 // number of polls started
	mu    struct {
		sync.Mutex                // held during a poll
		last       stats.Snapshot // result of the last poll
		ended      uint64         // sequence number of the last finished poll
		inexact    bool           // the last poll missed or double-counted slots, so the next does not retry
	}
}

func (col *Collector) handleTotals() {
	handleQuery(col, topicStats, func(none) *stats.Snapshot { return new(col.opt.Local.Stats()).Summary() })
}

// Stats returns the INFO statistics summed over the nodes in s, from a poll that started after the call.
func (s scope) Stats() stats.Snapshot {
	if s.local {
		return s.opt.Local.Stats()
	}
	t := &s.totals
	before := t.begun.Load()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.ended > before {
		return t.mu.last
	}
	number := t.begun.Add(1)
	sum, retry := s.sumStats()
	for deadline := time.Now().Add(totalsTimeout); retry && !t.mu.inexact && time.Now().Before(deadline); {
		select {
		case <-time.After(totalsRetry):
			sum, retry = s.sumStats()
		case <-s.opt.Context.Done():
			return sum
		}
	}
	t.mu.last, t.mu.ended, t.mu.inexact = sum, number, retry
	return sum
}

// sumStats polls all nodes. retry is set if a slot was missed or double-counted, and that may resolve soon.
func (s scope) sumStats() (sum stats.Snapshot, retry bool) {
	self := s.opt.RPC.Self().ID
	others := fanOut(s, func(m rpc.Member) (own stats.Snapshot, err error) {
		if m.ID == self {
			return own, nil
		}
		return rpc.Ask[stats.Snapshot](s.opt.Context, s.opt.RPC, m, topicStats, none{})
	})
	sum = s.opt.Local.Stats()
	covered, counted, older := sum.PrimarySlots, sum.PrimarySlots.Len(), false
	for i := range others {
		switch res, stats := &others[i], &others[i].Value; {
		case res.ID == self:
		case res.Err != nil:
			sum.MissingNodes++
			older = older || errors.Is(res.Err, rpc.ErrOlderVersion)
		case stats.LeaseMilli == 0: // no lease: skip the node's keys, as its slots may have new primaries
			clear(stats.Databases[:])
			sum.Add(stats)
		default:
			covered.AddAll(&stats.PrimarySlots)
			counted += stats.PrimarySlots.Len()
			sum.Add(stats)
		}
	}
	exact := counted == ring.Slots && covered.Len() == ring.Slots
	return sum, !exact && !older && sum.LeaseMilli > 0
}
