package driver

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/replication/txn"
)

// Waiting for a slot lock is not a failure.
//
// Transactions never wait for each other in a cycle. So while every primary serves and transactions make progress,
// each queue for a slot lock moves, and --hold starts anew for everything that waits: see [Driver.AtWork]. The
// transaction that a request waits for may itself wait at a third node, so nodes report their progress to their
// peers.
//
// While a primary is down, a lock may be held for good by a transaction that is in doubt. Progress elsewhere proves
// nothing then, and does not count.

// progressPart is how often in the time of --hold a node publishes progress.
const progressPart = 8

// progress is what the driver knows of the progress of transactions. Times are those of clock.Mono.
type progress struct {
	made      bool          // in this round, a transaction has run a command or committed here
	own       time.Duration // when that last happened
	reported  time.Duration // when a peer last reported progress
	published time.Duration // when publishProgress last looked at these
}

// publishProgress restarts --hold at this node and its peers, if there has been progress in a healthy cluster.
func (n *Driver) publishProgress() {
	p := &n.progress
	if !p.made && max(p.own, p.reported) <= p.published {
		return
	}
	now := clock.Mono()
	if p.made {
		p.made, p.own = false, now
	}
	before := p.published
	if now-before < n.opt.Hold()/progressPart {
		return
	}
	if p.published = now; !n.opt.Healthy() {
		return
	}
	n.long.see(max(p.own, p.reported))
	if p.own > before {
		for id := range n.peers {
			n.send(&txn.Message{Kind: txn.Hold, To: id, Wait: true})
		}
	}
}

// takeHeartbeat reports whether a message is a Hold of no transaction, and notes it. With Wait it reports
// progress. Else its node is at long work, which is also what older versions make of the former.
func (n *Driver) takeHeartbeat(m *txn.Message, now time.Duration) bool {
	switch {
	case m.Kind != txn.Hold || m.ID != (txn.ID{}):
		return false
	case m.Wait:
		n.progress.reported = now
	default:
		n.long.see(now)
	}
	return true
}
