package driver

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/replication/txn"
)

// A command on ten million members blocks the driver for many seconds, and its result is slow to transfer. The protocol
// would time out and retry forever. So:
//   - While a command runs, a timer sends keepalives and heartbeats.
//   - The protocol's clock pauses while the driver is blocked, or while one message is slow to arrive.
//   - It only slows down during a series of long messages, which delay short ones but may never end.
//   - --hold does not expire while any node does such work.
//   - A long message is not resent before a response can have arrived.

const (
	// heartbeatDivisor is the number of heartbeats per node timeout during long work.
	heartbeatDivisor = 8
	// The protocol's clock advances by at most NodeTimeout/maxStepDivisor per tick.
	maxStepDivisor = 4
	// slowdownFactor slows the protocol's clock while long messages arrive.
	slowdownFactor = 8
	// longMessage is the length in bytes from which a message is long.
	longMessage = 1 << 20
	// slowBytes is the assumed minimum rate, in bytes per second, of sending and processing a long message.
	slowBytes = 8 << 20
)

// longWork tracks slow commands and messages. Times are from clock.Mono, except the field now.
type longWork struct {
	lastLongRead atomic.Int64 // when bytes of a long message last arrived
	lastSlowRead atomic.Int64 // like lastLongRead, for a message in transit for over a heartbeat interval
	lastActivity atomic.Int64 // see [Driver.LastActivity]

	// While runs is set, the driver is blocked in a command, and whoever holds mu may use the driver's state.
	mu struct {
		sync.Mutex
		runs bool
	}

	// Only the driver uses the remaining fields.
	timer         *time.Timer
	real          time.Duration // time of the last tick
	now           time.Duration // the protocol's clock
	lastKeepalive time.Duration
	sent          map[longSent]time.Duration
}

// longSent identifies a long message. It maps to the earliest time for a resend.
type longSent struct {
	id   txn.ID
	kind txn.MessageKind
	step int
}

// recordActivity advances LastActivity. The caller must have access to the driver's state.
func (w *longWork) recordActivity(at time.Duration) {
	w.lastActivity.Store(max(w.lastActivity.Load(), int64(at)))
}

// LastActivity returns the clock.Mono time of the last known long work or transaction progress on any node. A request
// that waits for a slot lock counts --hold from then.
func (d *Driver) LastActivity() time.Duration { return time.Duration(d.long.lastActivity.Load()) }

// LastActivity calls [Driver.LastActivity].
func (l *Loop) LastActivity() time.Duration { return l.driver.LastActivity() }

// withHeartbeat calls run, and sends heartbeats while it lasts.
func (d *Driver) withHeartbeat(run func()) {
	if d.runner.loop != nil { // only short steps run there
		run()
		return
	}
	w := &d.long
	w.mu.Lock()
	if every := d.timeout() / heartbeatDivisor; w.timer == nil {
		w.timer = time.AfterFunc(every, d.stillRunning)
	} else {
		w.timer.Reset(every)
	}
	w.mu.runs = true
	w.mu.Unlock()
	defer func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.mu.runs = false
		w.timer.Stop()
	}()
	run()
}

func (d *Driver) stillRunning() {
	w := &d.long
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.runs && d.opt.Context.Err() == nil {
		d.sendHeartbeat(clock.Mono())
		w.timer.Reset(d.timeout() / heartbeatDivisor)
	}
}

// sendHeartbeat sends all keepalives, and tells peers of long work by a MsgKeepalive without a transaction ID.
func (d *Driver) sendHeartbeat(now time.Duration) {
	d.long.recordActivity(now)
	if !d.sendKeepalives(now) {
		return
	}
	for id, p := range d.peers {
		d.send(&txn.Message{Kind: txn.MsgKeepalive, To: id})
		p.flush(true)
	}
}

// sendKeepalives renews the locks of the coordinated transactions. It returns false if the node has no lease.
func (d *Driver) sendKeepalives(now time.Duration) bool {
	d.long.lastKeepalive = now
	if !d.opt.Leased() {
		return false
	}
	keepalives := d.txn.Keepalives()
	for i := range keepalives {
		d.send(&keepalives[i])
	}
	return true
}

// recordLongRead records progress on a long message that began to arrive at began. Any goroutine may call it.
func (d *Driver) recordLongRead(began, now time.Duration) {
	d.long.lastLongRead.Store(int64(now))
	if now-began >= d.timeout()/heartbeatDivisor {
		d.long.lastSlowRead.Store(int64(now))
	}
}

// protocolTime advances the protocol's clock for a tick at now, and returns it.
func (d *Driver) protocolTime(now time.Duration) time.Duration {
	w, every := &d.long, d.timeout()/heartbeatDivisor
	passed := min(now-w.real, d.timeout()/maxStepDivisor)
	lately := func(at int64) bool { return at != 0 && now-time.Duration(at) < 2*every }
	switch {
	case lately(w.lastSlowRead.Load()):
		if passed = 0; now-w.lastKeepalive >= every {
			d.sendHeartbeat(now)
		}
	case lately(w.lastLongRead.Load()):
		if passed /= slowdownFactor; now-w.lastKeepalive >= every {
			d.sendKeepalives(now)
		}
	}
	w.real, w.now = now, w.now+passed
	for name, until := range w.sent {
		if now >= until {
			delete(w.sent, name)
		}
	}
	return w.now
}

// isRepeated reports whether m is long and was sent recently. It exempts steps with Wait, which may have been ignored.
func (d *Driver) isRepeated(m *txn.Message) bool {
	size := len(m.Command) + len(m.Result)
	if size < longMessage || m.Wait {
		return false
	}
	w, name, now := &d.long, longSent{m.ID, m.Kind, m.Step}, clock.Mono()
	if now < w.sent[name] {
		return true
	}
	if w.sent == nil {
		w.sent = map[longSent]time.Duration{}
	}
	w.sent[name] = now + d.opt.NodeTimeout + time.Second*time.Duration(size/slowBytes)
	return false
}
