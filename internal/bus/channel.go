package bus

import (
	"cmp"
	"context"
	"errors"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

const (
	// DialTimeout bounds a Channel's dial, including the handshake.
	DialTimeout = 2 * time.Second
	// silentTimeouts is for how many node timeouts the peer's kernel may leave sent data unacknowledged. TCP alone
	// retransmits at growing intervals for minutes, so traffic would stall long after a partition has healed.
	silentTimeouts = 2
)

// Dialer connects to the node id at a bus address and completes the handshake.
type Dialer func(ctx context.Context, addr string, id ring.NodeID) (net.Conn, error)

// Refused reports whether a dial error shows that the peer is not serving: no process listens, or the process is
// starting or stopping.
func Refused(err error) bool { return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, ErrKind) }

// ChannelConfig configures a [Channel].
type ChannelConfig struct {
	Peer        ring.NodeID
	Dial        Dialer
	Go          func(func())         // starts a goroutine that the node waits for when it closes
	Now         func() time.Duration // monotonic clock; nil means clock.Mono
	MinBackoff  time.Duration        // delay after the first failed dial; 0 means 20 ms
	MaxBackoff  time.Duration        // upper limit of the doubling redial delay
	NodeTimeout time.Duration        // a peer counts as silent after twice this time

	// DialFailed is called after each failed dial, unless the channel is closed. persistent is true once in an outage:
	// when the backoff reaches MaxBackoff.
	DialFailed func(addr string, err error, persistent bool)

	// Only Poll uses Adopt and Post. It calls them on the goroutine that dials.
	Adopt func(net.Conn) // hands a connection to the event loop, or else closes it
	Post  func(func())   // runs a function on the event loop
}

// Channel maintains one outgoing connection to a peer. It dials, retries with exponential backoff, and detects a
// silent peer. It knows nothing about frames. Its owner drives it in one of three ways:
//
//   - An event loop calls [Channel.Poll], does the I/O itself, and reports [Channel.Opened] and [Channel.Lost].
//   - A goroutine that reads from the peer calls [Channel.Run].
//   - A sender that tolerates loss calls [Channel.Send], which dials on demand.
//
// All goroutines start through ChannelConfig.Go, and end once the channel is closed. A Channel is safe for concurrent
// use.
type Channel struct {
	cfg    ChannelConfig
	ctx    context.Context // ends when the channel is closed
	cancel context.CancelFunc
	wake   chan struct{} // ends Run's backoff

	mu       sync.Mutex
	addr     string
	backoff  backoff
	up       bool          // connected: set by Opened, cleared by Lost
	openedAt time.Duration // time of the last Opened
	ackedAt  time.Duration // when the peer's kernel last acknowledged data, or had none to acknowledge
	out      writer
}

// NewChannel returns a channel that is not connected yet. It closes when ctx ends.
func NewChannel(ctx context.Context, cfg ChannelConfig) *Channel {
	if cfg.Now == nil {
		cfg.Now = clock.Mono
	}
	c := &Channel{cfg: cfg, wake: make(chan struct{}, 1)}
	c.backoff = backoff{min: cmp.Or(cfg.MinBackoff, defaultMinBackoff), max: cfg.MaxBackoff}
	c.ctx, c.cancel = context.WithCancel(ctx)
	return c
}

// Close aborts a dial in progress, prevents further dials, and closes the connection of Run or Send. It does not block.
// An event loop closes an adopted connection itself.
func (c *Channel) Close() { c.cancel() }

// Closed reports whether Close was called or the channel's context has ended.
func (c *Channel) Closed() bool { return c.ctx.Err() != nil }

// SetAddr sets the peer's bus address for the next dial. A change of address ends the backoff.
func (c *Channel) SetAddr(addr string) {
	c.mu.Lock()
	old := c.addr
	c.addr = addr
	c.mu.Unlock()
	if old != "" && old != addr {
		c.RetryNow()
	}
}

// Addr returns the peer's bus address.
func (c *Channel) Addr() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.addr
}

// RetryNow ends the current backoff. Call it on a sign that the peer is back.
func (c *Channel) RetryNow() {
	c.mu.Lock()
	c.backoff.skip()
	c.mu.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Poll starts a dial in the background, unless the channel is connected, dialing, backing off or closed.
func (c *Channel) Poll() {
	addr, due := c.beginDial()
	if !due {
		return
	}
	c.cfg.Go(func() {
		if nc, err := c.dial(addr); err == nil {
			c.cfg.Adopt(nc)
		} else {
			c.cfg.Post(func() { c.dialFailed(addr, err) })
		}
	})
}

// Opened records that the owner has taken over a dialed connection. It returns false if the channel is closed or
// already connected. The owner must then close the new connection, and not call Lost for it.
func (c *Channel) Opened() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.backoff.opened()
	if c.up || c.Closed() {
		return false
	}
	now := c.cfg.Now()
	c.up, c.openedAt, c.ackedAt = true, now, now
	return true
}

// Lost records that the connection has ended. If it was useful, or lasted longer than MaxBackoff, the next dial may
// start at once. Otherwise it counts as a failed dial, so a peer that accepts and hangs up is not dialed in a loop.
func (c *Channel) Lost(useful bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lostLocked(useful)
}

func (c *Channel) lostLocked(useful bool) {
	now := c.cfg.Now()
	c.up = false
	c.backoff.lost(now, useful || now-c.openedAt > c.cfg.MaxBackoff)
}

// Uptime returns the time since the connection was opened.
func (c *Channel) Uptime() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cfg.Now() - c.openedAt
}

// Silent reports whether the peer's kernel has left sent data unacknowledged for too long. An event loop calls it
// regularly with the state of its socket: the time since the last TCP acknowledgement, and whether one is outstanding.
// A peer that is merely slow to read or to reply is not silent.
func (c *Channel) Silent(sinceAck time.Duration, outstanding bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := c.cfg.Now()
	if !outstanding {
		c.ackedAt = now
		return false
	}
	c.ackedAt = max(c.ackedAt, now-sinceAck)
	return now-c.ackedAt >= silentTimeouts*c.cfg.NodeTimeout
}

// Run dials and calls serve with each connection, until the channel is closed. serve reports whether the connection
// was useful. Run closes the connection when serve returns or the channel closes. It backs off before every redial.
func (c *Channel) Run(serve func(ctx context.Context, nc net.Conn) (useful bool)) {
	b := backoff{min: c.backoff.min, max: c.backoff.max}
	for !c.Closed() {
		addr, began, useful := c.Addr(), time.Now(), false
		if nc, err := c.dial(addr); err == nil {
			release := CloseWith(c.ctx, nc)
			useful = serve(c.ctx, nc)
			release()
		} else {
			c.dialFailed(addr, err)
		}
		if useful && time.Since(began) > b.delay {
			b.delay = 0
		}
		select {
		case <-c.ctx.Done():
		case <-c.wake:
			b.delay = 2 * b.min
		case <-time.After(b.step()):
		}
	}
}

// CloseWith closes nc when ctx ends or release is called, whichever comes first. The caller must call release.
func CloseWith(ctx context.Context, nc net.Conn) (release func()) {
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	return func() {
		stop()
		_ = nc.Close()
	}
}

// beginDial records the start of a dial if one is due. If it returns true, the caller must dial addr.
func (c *Channel) beginDial() (addr string, due bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.addr, !c.up && !c.Closed() && c.backoff.begin(c.cfg.Now())
}

// dial makes one attempt. If the channel closes meanwhile, dial closes the new connection.
func (c *Channel) dial(addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(c.ctx, DialTimeout)
	defer cancel()
	nc, err := c.cfg.Dial(ctx, addr, c.cfg.Peer)
	if err == nil && c.Closed() {
		_ = nc.Close()
		return nil, net.ErrClosed
	}
	return nc, err
}

func (c *Channel) dialFailed(addr string, err error) {
	c.mu.Lock()
	persistent := c.backoff.failed(c.cfg.Now())
	if addr != c.addr {
		c.backoff.skip()
	}
	c.mu.Unlock()
	if !c.Closed() {
		c.cfg.DialFailed(addr, err, persistent)
	}
}
