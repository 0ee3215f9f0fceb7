package netloop

import (
	"cmp"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/loglimit"
	"github.com/ringcache/ringcache/internal/tlsconn"
)

// A Group is a set of loops and the listeners that they share. It is safe for concurrent use.
type Group struct {
	opts      Options
	log       *slog.Logger
	loops     []*Loop
	keepAlive atomic.Int64 // TCP keepalive of new connections, as a time.Duration
	watched   watchSet

	handshakes *tlsconn.Acceptor

	ticks *clock.Periodic // aligns the ticks of idle loops with the process's other periodic work

	// wg counts the goroutines that Close waits for.
	wg sync.WaitGroup

	// listeners is replaced as a whole, under mu; an index into it stays valid for the life of the group.
	listeners atomic.Pointer[[]*listener]

	// Rate limits for logging connections that cannot be accepted or served.
	unaccepted, unserved loglimit.Limiter

	// Lock order: mu comes before a listener's mutex and a loop's queue mutex.
	mu struct {
		sync.Mutex
		closed bool
		next   int // the loop that wins the next tie in pick
	}
}

// New starts a group's loops, without any listener.
func New(opts Options) (*Group, error) {
	if opts.Loops == 0 {
		opts.Loops = runtime.NumCPU()
	}
	if opts.Loops < 1 || opts.Loops > maxLoops {
		return nil, fmt.Errorf("invalid number of event loops %d: must be between 1 and %d", opts.Loops, maxLoops)
	}
	if opts.Origin.IsZero() {
		opts.Origin = processStart
	}
	g := &Group{opts: opts, log: cmp.Or(opts.Logger, slog.Default())}
	g.keepAlive.Store(int64(opts.KeepAlive))
	g.handshakes = tlsconn.NewAcceptor(tlsconn.AcceptorOptions{MaxPending: opts.MaxHandshakes, NotTLSReply: opts.NotTLSReply, Logger: g.log})
	g.listeners.Store(new([]*listener))
	if err := g.watched.open(); err != nil {
		return nil, err
	}
	for i := range opts.Loops {
		l, err := newLoop(g, i)
		if err != nil {
			for _, l := range g.loops {
				l.poll.close()
			}
			g.watched.close()
			return nil, fmt.Errorf("starting event loop %d: %w", i, err)
		}
		g.loops = append(g.loops, l)
		if opts.Init != nil {
			opts.Init(l)
		}
	}
	for _, l := range g.loops {
		g.wg.Add(1) // until the loop has stopped, on whichever goroutine
		go l.run(func() {})
	}
	g.ticks = clock.Every(TickInterval, func() {
		now := g.opts.mono(time.Now())
		for _, l := range g.loops {
			l.tickIfDue(now)
		}
	})
	return g, nil
}

// Loops returns the group's loops, ordered by Index. The slice is shared: do not change it.
func (g *Group) Loops() []*Loop { return g.loops }

// SetKeepAlive changes Options.KeepAlive for connections accepted from now on.
func (g *Group) SetKeepAlive(d time.Duration) { g.keepAlive.Store(int64(d)) }

// Close runs the functions already posted, makes one attempt to flush, closes all listeners and connections, and waits
// for the loops to end. It must not be called on a loop.
func (g *Group) Close() {
	g.mu.Lock()
	first := !g.mu.closed
	g.mu.closed = true
	g.mu.Unlock()
	if first {
		g.CloseListeners()
		g.handshakes.Close()
		g.ticks.Stop()
		for _, l := range g.loops {
			l.stop()
		}
		defer g.watched.close()
	}
	g.wg.Wait()
}

// pick returns the loop with the fewest connections (round robin on ties), and increments its load, which the caller
// must decrement later. The kernel balances too poorly: with SO_REUSEPORT or EPOLLEXCLUSIVE, four long-lived clients
// may all land on one of two loops.
func (g *Group) pick() *Loop {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := len(g.loops)
	best := g.loops[g.mu.next%n]
	for i := 1; i < n; i++ {
		if l := g.loops[(g.mu.next+i)%n]; l.load.Load() < best.load.Load() {
			best = l
		}
	}
	g.mu.next = best.Index + 1
	best.load.Add(1)
	return best
}

// acceptFailed logs that accepting failed, at most once a second.
func (g *Group) acceptFailed(ln *listener, err error) {
	if n, due := g.unaccepted.Allow(); due {
		g.log.Warn("temporarily unable to accept connections", "listener", ln.addr.String(), "err", err, "unlogged_before", n)
	}
}

// notServed logs that a new connection could not be added to a loop, at most once a second.
func (g *Group) notServed(remote string, err error) {
	if n, due := g.unserved.Allow(); due {
		g.log.Warn("cannot serve a connection", "remote", remote, "err", err, "unlogged_before", n)
	}
}
