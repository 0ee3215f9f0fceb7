package driver

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/replication/txn"
)

// Waiting for a slot lock is not a failure. Transactions cannot deadlock, so in a healthy cluster any progress restarts
// --hold (see [Driver.LastActivity]). Waits may chain across nodes, so peers exchange their progress. While a primary
// is down, an in-doubt transaction may hold locks indefinitely, and progress elsewhere does not count.

// progressDivisor is how often per --hold a node publishes progress.
const progressDivisor = 8

// progress tracks the progress of transactions. Times are from clock.Mono.
type progress struct {
	made      bool          // in this round, a transaction has run a command or committed here
	own       time.Duration // when this node last made progress
	reported  time.Duration // when a peer last reported progress
	published time.Duration // when publishProgress last passed its rate limit
}

// publishProgress restarts --hold at this node and its peers, if there has been progress in a healthy cluster.
func (d *Driver) publishProgress() {
	p := &d.progress
	if !p.made && max(p.own, p.reported) <= p.published {
		return
	}
	now := clock.Mono()
	if p.made {
		p.made, p.own = false, now
	}
	before := p.published
	if now-before < d.opt.Hold()/progressDivisor {
		return
	}
	if p.published = now; !d.opt.Healthy() {
		return
	}
	d.long.recordActivity(max(p.own, p.reported))
	if p.own > before {
		for id := range d.peers {
			d.send(&txn.Message{Kind: txn.MsgKeepalive, To: id, Wait: true})
		}
	}
}

// handleHeartbeat consumes m if it is a heartbeat, and reports whether it was. Wait signals progress instead of long
// work. Older nodes treat both as long work.
func (d *Driver) handleHeartbeat(m *txn.Message, now time.Duration) bool {
	switch {
	case m.Kind != txn.MsgKeepalive || m.ID != (txn.ID{}):
		return false
	case m.Wait:
		d.progress.reported = now
	default:
		d.long.recordActivity(now)
	}
	return true
}
