package proxy

import (
	"errors"
	"net"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/netloop"
)

// When a link is connected.
//
// The first event loop stays connected to every node, which tells this node which peers it can reach. So do further
// loops, up to Shared.KeptLinks. The others dial at first use, and close unused connections. So cluster-aware clients,
// which cause no forwarding, cost a large cluster two sockets per peer however many loops there are.
//
// A link buffers requests during that dial, so callers cannot tell it from a connected one. Rejected: holding them in
// the router, as in an outage, because a held request may time out, or be dropped when its client disconnects.

const (
	// CloseUnusedAfter is how long a link that dials on demand stays connected without a request.
	CloseUnusedAfter = time.Minute
	// freeUnusedAfter is how long a link keeps its buffers without a request.
	freeUnusedAfter = 5 * time.Second
	redialMax       = time.Second // maximum backoff between dials
	// slowDial is how late a blocking request may still be sent for a client that has hung up. It is not zero, because
	// a client that has only shut down its sending side expects an element that is already there.
	slowDial = 100 * time.Millisecond
)

type linkState uint8

const (
	active  linkState = iota // connected, or down and redialing
	dormant                  // disconnected until the next request
	waking                   // dialing for the requests that it buffers
)

var (
	errLinkRemoved = errors.New("the node has left the cluster")
	// ErrPeerDown closes the connections to a node that the cluster has marked down.
	ErrPeerDown     = errors.New("the node is marked down")
	errUnresponsive = errors.New("the node's host is not responding")
	errNoReply      = errors.New("the node has not replied in time")
	errUnused       = errors.New("the link is unused")
)

func (px *Proxy) dialsOnDemand() bool {
	return px.loop.Index > 0 && (px.loop.Index+1)*(len(px.byNode)-1) > px.shared.KeptLinks
}

func newLink(px *Proxy, id ring.NodeID) *Link {
	l := &Link{proxy: px, id: id}
	if px.dialsOnDemand() {
		l.state = dormant
	}
	l.ch = bus.NewChannel(px.shared.Context, bus.ChannelConfig{
		Peer: id, Dial: px.shared.Dial, Go: px.shared.Go, Now: px.loop.Mono, MaxBackoff: redialMax, NodeTimeout: px.shared.Timeout,
		DialFailed: l.dialFailed,
		Adopt:      func(nc net.Conn) { px.loop.Adopt(nc, l.opened) },
		Post:       func(fn func()) { px.loop.PostWait(px.shared.Context, fn) },
	})
	l.pieces.Divert, l.lanes.sent = l.collect, l.markSent
	return l
}

// Down reports whether the link cannot send. That includes a connection closed earlier in this batch, whose Close
// callback is still to come: a request added to it would wrongly count as sent.
func (l *Link) Down() bool { return l.state == active && (l.c == nil || l.c.Closed()) }

// DownSince returns the start of the outage, for hold deadlines. It returns 0 (now) while the cluster considers the
// peer up, because the link should then recover soon.
func (l *Link) DownSince() time.Duration {
	if l.proxy.shared.View().Nodes[l.id].State == control.StateDown {
		return l.downAt
	}
	return 0
}

// dial connects in the background, if that is due.
func (l *Link) dial() {
	if l.state != dormant {
		l.ch.Poll()
	}
}

// wake makes a dormant link dial.
func (l *Link) wake() {
	l.state, l.busySince = waking, l.proxy.loop.Mono()
	l.numberConn()
	l.dial()
}

func (l *Link) numberConn() {
	l.proxy.conns++
	l.connSeq = l.proxy.conns
}

// opened installs a newly dialled connection.
func (l *Link) opened(c *netloop.Conn) netloop.Handler {
	l.loss.Dialled(nil)
	if !l.ch.Opened() {
		return nil
	}
	l.c, l.downAt, l.lastRecv = c, 0, 0
	if l.state == waking {
		l.sendBuffered()
	} else {
		l.numberConn()
	}
	l.state = active
	l.proxy.req.Wake = true
	l.proxy.shared.countLink(l.id, +1)
	return l
}

// sendBuffered sends the frames that have waited for the dial, except those of abandoned requests.
func (l *Link) sendBuffered() {
	c, now := l.c, clock.Mono()
	var abandoned []uint32
	c.Reserve(len(l.early))
	for rest := l.early; len(rest) > 0; {
		h, _, _ := bus.ParseHeader(rest)
		f, size := &l.calls[h.ID-1], bus.HeaderSize+int(h.Bytes)
		if !l.isAbandoned(f, now) {
			if c.Out = longcopy.Append(c.Out, rest[:size]); h.Type.IsRequest() {
				f.end = uint64(c.Produced())
			}
		} else if h.Type.IsRequest() {
			abandoned = append(abandoned, h.ID)
		}
		rest = rest[size:]
	}
	l.early = nil
	c.Dirty()
	l.lanes.Flush(c)
	for _, id := range abandoned { // done last, because a sink may send or cancel requests
		f := l.calls[id-1]
		l.drop(id)
		l.proxy.Finish(f.sink, f.tag, f.id, request.ClientGone.Reply(f.Proto))
	}
}

// isAbandoned reports whether a buffered request blocks, has never run, and has lost its client during a slow dial.
// The peer would run it before it reads the cancel, and so pop an element that was pushed after the client left.
func (l *Link) isAbandoned(f *call, now time.Duration) bool {
	if !f.blocking || f.id.Retry {
		return false
	}
	w := l.waitOf(f)
	clientGone := w != nil && w.cancelled && w.why == request.ClientGone
	return clientGone && now-w.since > slowDial
}

func (l *Link) dialFailed(addr string, err error, persistent bool) {
	l.loss.Dialled(err)
	l.markDown()
	if persistent { // the first dial to a node that is still starting may fail
		l.proxy.shared.failureLog().Warn("cannot reach a node", l.id, err, "addr", addr)
	}
}

// markDown begins the outage of a link without a connection, and has its buffered requests retried.
func (l *Link) markDown() {
	if l.downAt == 0 {
		l.downAt = l.proxy.loop.Mono()
	}
	was := l.state
	if l.state, l.early = active, nil; was == waking {
		l.retryAll(0)
	}
}

// Disconnect takes the link down. Requests that have not reached the peer are discarded. Otherwise a write that timed
// out in a partition would arrive when that heals, and overwrite newer values.
func (l *Link) Disconnect(err error) {
	switch {
	case l.c == nil:
		l.markDown()
	case l.inflight+l.blocking > 0:
		l.c.Abort(err)
	default:
		l.c.Close(err)
	}
}

// Close implements netloop.Handler. It has the unanswered requests retried, and reconnects.
func (l *Link) Close(c *netloop.Conn, err error) {
	l.c, l.in = nil, bus.FrameBuffer{}
	l.ch.Lost(l.lastRecv != 0)
	l.proxy.shared.countLink(l.id, -1)
	if errors.Is(err, errUnused) {
		l.state = dormant
	} else if l.downAt = l.proxy.loop.Mono(); !l.ch.Closed() {
		l.loss = l.proxy.shared.failureLog().Warn("link to a node lost", l.id, err, "addr", l.ch.Addr(), "in_flight", l.inflight)
	}
	l.retryAll(uint64(c.Written())) // includes a write that is still in progress
	l.dial()
}

// check is Proxy.Check for one link.
func (l *Link) check(now time.Duration, peer control.NodeState) {
	down := peer == control.StateDown
	if l.c == nil {
		dialLost := l.state == waking && now-l.busySince > bus.DialLost
		if down || dialLost || l.deposed(now) {
			l.markDown()
		}
		if peer.Serving() {
			l.ch.RetryNow()
		}
		l.dial()
		return
	}
	// A new connection may lead to a restarted process that is still marked down, so it gets a grace period.
	uptime, busy := l.ch.Uptime(), l.inflight+l.blocking > 0
	awaitsDownPeer := uptime > l.proxy.shared.Timeout && busy && down
	switch unused := min(uptime, now-l.lastRecv); {
	case awaitsDownPeer || l.deposed(now):
		l.Disconnect(ErrPeerDown)
	case l.silent():
		l.Disconnect(errUnresponsive)
	case busy && l.timedOut(now):
		l.Disconnect(errNoReply)
	case busy:
	case unused > CloseUnusedAfter && l.proxy.dialsOnDemand():
		l.Disconnect(errUnused)
	case unused > freeUnusedAfter:
		l.calls, l.free = nil, 0
	}
}
