package session

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// Subscription fences.
//
// In Redis, SUBSCRIBE takes effect as soon as it is read. So many clients do not wait for the confirmation before they
// trigger the message on another connection. Here it takes effect only after a round trip to all nodes, so it raises a
// fence: later commands wait until it is confirmed. Delaying only their replies is not enough, because a GET that finds
// no result must run after the subscription to that result is in effect.
//
// A fence lasts at most maxFence, and applies only to the subscriber's IP address, which approximates "same program".
//
// A command can also overtake a SUBSCRIBE that no event loop has read yet. So a connection that has subscribed is
// watched (netloop.Conn.Watch) until it uses a key. While it has unread input, commands from its host wait for that
// input to be read, and then for the fences that it raised.

const (
	// maxFence limits how long a subscription delays other connections, if it is huge or a node does not reply.
	maxFence = 250 * time.Millisecond
	// maxSessionFences limits the fences of one session. At the limit, the newest fence is extended to later input.
	maxSessionFences = 64
	// maxFencedNames is how many unconfirmed channel names count as a flood, as does unread input of
	// maxInputWhileBlocked bytes. A flooding subscriber raises no fences until it has caught up.
	maxFencedNames = 1024
	// maxWatchedRead is the size of a read, in bytes, that ends the watch on a subscriber until its next subscription.
	// Otherwise an endless stream of PING would keep delaying other connections.
	maxWatchedRead = 4 << 10
)

// fences is the set of a node's raised fences. It is safe for concurrent use.
type fences struct {
	raised atomic.Int64  // number of raised fences
	last   atomic.Uint64 // sequence number of the newest fence

	mu     sync.Mutex
	byHost map[netip.Addr]*hostFences
}

// hostFences are the raised fences of one IP address.
type hostFences struct {
	list    []fence // oldest first; never empty
	awaited bool    // a command waits for one of the fences
}

type fence struct {
	number uint64
	until  time.Duration // monotonic: when the fence expires
}

// raise raises a fence and returns its number, which is above 0.
func (f *fences) raise(host netip.Addr, now time.Duration) uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	h := f.byHost[host]
	if h == nil {
		if f.byHost == nil {
			f.byHost = map[netip.Addr]*hostFences{}
		}
		h = new(hostFences)
		f.byHost[host] = h
	}
	number := f.last.Add(1)
	h.list = append(h.list, fence{number, now + maxFence})
	f.raised.Add(1)
	return number
}

// lower removes a fence, and reports whether waiting commands should be tried again.
func (f *fences) lower(host netip.Addr, number uint64) (wake bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	h := f.byHost[host]
	if h == nil {
		return false
	}
	i, found := slices.BinarySearchFunc(h.list, number, func(x fence, n uint64) int { return cmp.Compare(x.number, n) })
	switch {
	case !found: // the fence has already expired
	case i > 0:
		h.list = slices.Delete(h.list, i, i+1)
		f.raised.Add(-1)
	default:
		wake, h.awaited = h.awaited, false
		f.dropOldest(host, h)
	}
	return wake
}

// dropOldest removes the first fence of a host. The caller holds the lock.
func (f *fences) dropOldest(host netip.Addr, h *hostFences) {
	f.raised.Add(-1)
	if h.list = h.list[1:]; len(h.list) == 0 {
		delete(f.byHost, host)
	}
}

// holds reports whether a fence of the host with a number up to newest is still raised.
func (f *fences) holds(host netip.Addr, newest uint64, now time.Duration) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for h := f.byHost[host]; h != nil && len(h.list) > 0 && h.list[0].number <= newest; f.dropOldest(host, h) {
		if now < h.list[0].until {
			h.awaited = true
			return true
		}
	}
	return false
}

// ownFences are the fences that one subscriber has raised. They cover its input rather than single commands, because a
// SUBSCRIBE may be unread behind an UNSUBSCRIBE that waits for its own confirmation.
type ownFences struct {
	list     []ownFence // oldest first
	received int        // bytes of input, counted from an arbitrary start
	names    int        // names in unconfirmed (un)subscribe commands, at least one per command
	flood    bool       // too many subscriptions are unconfirmed, so no fence is raised
}

// ownFence is lowered when the input up to end has been confirmed.
type ownFence struct {
	number uint64
	end    int
}

// noteInput orders n new bytes of input after the raised fences, and raises a fence for them if needed.
func (sb *subscriptions) noteInput(n int) {
	if sb.s.c.MayOvertake() {
		sb.s.c.Overtakes(sb.awaitRead)
	}
	if f := &sb.s.mgr.shared.fences; f.raised.Load() > 0 {
		sb.fence = f.last.Load()
	}
	if sb.state != nil {
		if sb.state.fences.received += n; n >= maxWatchedRead {
			sb.s.c.Watch(false)
		}
	}
	if sb.changing() {
		sb.raiseFence()
	}
}

// awaitRead raises a fence until a loop has read its subscribers' input.
func (sb *subscriptions) awaitRead(loop *netloop.Loop) {
	node, host := sb.s.mgr.shared, sb.s.c.RemoteIP()
	number := node.fences.raise(host, sb.s.mgr.loop.Mono())
	sb.fenceAgain = true
	loop.PostAfterRead(func() {
		if node.fences.lower(host, number) {
			node.WakeAll()
		}
	})
}

// changing reports whether a subscribe or unsubscribe command is running or parked.
func (sb *subscriptions) changing() bool {
	if sb.state == nil {
		return false
	}
	if sb.state.fences.names > 0 {
		return true
	}
	return sb.s.parked.Why == wait.Order && sb.s.row != nil && sb.s.row.ChangesSubscriptions()
}

// raiseFence makes sure that a fence covers all input so far.
func (sb *subscriptions) raiseFence() {
	own := &sb.ensureState().fences
	switch n := len(own.list); {
	case sb.floods() || len(sb.s.mgr.view.Map.Nodes) < 2:
	case n == maxSessionFences || n > 0 && own.list[n-1].end == own.received:
		own.list[n-1].end = own.received
	default:
		own.list = append(own.list, ownFence{sb.s.mgr.shared.fences.raise(sb.s.c.RemoteIP(), sb.s.mgr.loop.Mono()), own.received})
	}
}

// floods reports whether a subscriber is too far behind for others to wait for it. If so, it lowers its fences.
func (sb *subscriptions) floods() bool {
	own := &sb.state.fences
	if !own.flood && (own.names >= maxFencedNames || sb.s.rd.Buffered() >= maxInputWhileBlocked) {
		own.flood = true
		sb.s.c.Watch(false)
		sb.lowerFences(own.received)
	}
	return own.flood
}

// lowerFences lowers the fences that cover input up to an offset.
func (sb *subscriptions) lowerFences(upTo int) {
	s := sb.s
	own, wake := &sb.state.fences, false
	for ; len(own.list) > 0 && own.list[0].end <= upTo; own.list = own.list[1:] {
		wake = s.mgr.shared.fences.lower(s.c.RemoteIP(), own.list[0].number) || wake
	}
	if s.mgr.req.Wake = s.mgr.req.Wake || wake; wake && s.mgr.shared.Loops > 1 {
		s.mgr.shared.WakeAll()
	}
}

// settleFences lowers all fences of a session that has closed, or has no subscription left to wait for.
func (sb *subscriptions) settleFences() {
	if sb.state != nil && (sb.s.closed || !sb.changing()) {
		own := &sb.state.fences
		own.flood = own.flood && sb.s.rd.Buffered() > 0
		sb.lowerFences(own.received)
	}
}

// fenced reports whether a command has to wait for a subscription that arrived before it. A subscriber's own PING does
// not, since a SUBSCRIBE may be behind it.
func (sb *subscriptions) fenced(row *command.Row) bool {
	isSubscriber := sb.state != nil && sb.state.subscriber != nil
	if row.ChangesSubscriptions() || isSubscriber && !request.SeesKeys(row) {
		return false
	}
	for f := &sb.s.mgr.shared.fences; !f.holds(sb.s.c.RemoteIP(), sb.fence, sb.s.mgr.loop.Mono()); {
		if !sb.fenceAgain {
			sb.fence = 0
			return false
		}
		sb.fence, sb.fenceAgain = f.last.Load(), false
	}
	return true
}
