package control

import (
	"context"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
)

// silentFor is how long, in multiples of NodeTimeout, a leader whose disk hangs gives others time to elect a new one.
// After that it goes on as well as it can.
const silentFor = 3

// watch makes this node lead whenever Raft says that it does. The exception is a node whose disk hangs while others could
// lead: it is silent, so that they notice.
func (n *Plane) watch(ctx context.Context) {
	c := n.cons.Load()
	var l *leadership
	var stop func()
	defer func() {
		if stop != nil {
			stop()
		}
	}()
	looks, look := clock.Rounds(n.cfg.NodeTimeout / ticksPerTimeout)
	defer func() { look.Stop() }()
	look.Stop()                     // until this node leads
	silentSince := time.Duration(0) // Mono
	led := false                    // before it was silent, or since: a term whose first entry is not written yet gives no leases
	for {
		select {
		case <-ctx.Done():
			return
		case <-looks:
			trouble, silent := c.disk.trouble() != "", c.trans.silent.Load()
			overtaken := l != nil && (n.View().Term > l.term || c.trans.overtaken(l.term)) // Raft, which waits for the disk, does not know
			switch {
			case !silent && l != nil && trouble && (overtaken || c.replaceable()):
				c.trans.silent.Store(true)
				silentSince, led = Mono(), n.lead.CompareAndSwap(l, nil)
				n.log.Warn("leading no more while the data directory does not answer", "term", l.term)
			case silent && (!trouble || !overtaken && Mono()-silentSince > silentFor*n.cfg.NodeTimeout):
				if led {
					n.lead.CompareAndSwap(nil, l) // if another leads by now, Raft is about to say so
				}
				c.trans.silent.Store(false)
			case silent && n.lead.CompareAndSwap(l, nil):
				led = true // the disk took the first entry, and hangs again
			}
		case leads := <-c.LeaderCh():
			if stop != nil {
				stop()
				l, stop = nil, nil
				look.Stop()
			}
			c.trans.silent.Store(false)
			if leads {
				l, stop = n.beginLeading(ctx, c)
				looks, look = clock.Rounds(n.cfg.NodeTimeout / ticksPerTimeout)
			}
		}
	}
}
