package tlsconn

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/loglimit"
)

const (
	// HandshakeTimeout limits an accepted connection's handshake, excluding its waits for CPU time.
	HandshakeTimeout = 10 * time.Second

	// maxHandshakeAge limits a handshake including those waits.
	maxHandshakeAge = time.Minute

	// MaxHandshakes limits the handshakes in progress. Each has a descriptor and a goroutine. It is high
	// enough for many connection pools that reconnect at once.
	MaxHandshakes = 4096

	// maxHandshakeInput limits the bytes that one handshake reads, and maxTotalInput those of all in progress. A
	// typical client sends 2 KB, and its certificate chain.
	maxHandshakeInput = 64 << 10
	maxTotalInput     = 16 << 20

	// maxEnding is the number of ended handshakes that may still have a descriptor before an Acceptor is congested.
	maxEnding = 32

	// procsPerPermit is the number of Ps for each handshake that may compute. The rest stay free for event loops and
	// lease renewals.
	procsPerPermit = 4

	// ipv6SourceBits is the prefix length that counts as one source, because a host usually controls a whole /64.
	ipv6SourceBits = 64
)

var (
	errTimeout   = errors.New("the handshake timed out")
	errAbandoned = errors.New("the connection ended while its handshake waited for CPU time")
	errEvicted   = errors.New("too many handshakes are in progress")
	errTooLarge  = errors.New("the handshake is larger than 64KB")
	errNoConfig  = errors.New("no certificate is loaded")
)

// AcceptorOptions configures an Acceptor. The zero value is valid.
type AcceptorOptions struct {
	MaxPending  func() int   // if set, may lower MaxHandshakes; called by Accept
	NotTLSReply string       // sent in plaintext to a client that does not speak TLS
	Logger      *slog.Logger // nil means slog.Default()
}

// Stats counts an Acceptor's handshakes by outcome. A client that leaves without sending a byte has no outcome.
type Stats struct {
	Pending   int64 // in progress now
	Completed int64
	Failed    int64 // rejected by either side, or not TLS
	TimedOut  int64 // on either side
	Evicted   int64 // closed to stay within the limits on number and memory
}

// An Acceptor runs the handshakes of untrusted clients, and limits their duration, number, memory and CPU time. At a
// limit it evicts a handshake instead of refusing the new one, so that stalled clients cannot lock others out.
type Acceptor struct {
	opts    AcceptorOptions
	wg      sync.WaitGroup
	running atomic.Int64 // goroutines in wg
	logs    [failureKinds]loglimit.Limiter

	// mu also guards each source's count. Only contexts are locked under it.
	mu struct {
		sync.Mutex
		pending []*handshake // oldest first
		sources map[netip.Prefix]*source
		input   int // sum over pending
		permits permits
		stats   Stats
		closed  bool
	}
}

// source is a host with handshakes in progress.
type source struct {
	prefix netip.Prefix
	count  int
}

// handshake is the state of one connection in an Acceptor.
type handshake struct {
	acceptor *Acceptor
	ctx      context.Context
	cancel   context.CancelCauseFunc
	accepted time.Time
	granted  chan struct{} // signals a permit to the queued handshake; capacity 1

	// Only the handshake's goroutine uses these fields.
	raw      syscall.RawConn // nil if the socket has no descriptor
	timeout  *time.Timer     // nil if the caller sets the socket's deadline
	deadline time.Time       // of timeout

	// Acceptor.mu guards these fields.
	source   *source // nil once removed from the pending ones
	input    int     // bytes read
	reads    int
	answered time.Time // when the server last sent messages
	phase    phase
}

// NewAcceptor returns an Acceptor. It starts no goroutine.
func NewAcceptor(opts AcceptorOptions) *Acceptor {
	opts.Logger = cmp.Or(opts.Logger, slog.Default())
	a := &Acceptor{opts: opts}
	a.mu.permits.free = max(1, runtime.GOMAXPROCS(0)/procsPerPermit)
	a.mu.sources = map[netip.Prefix]*source{}
	return a
}

// Accept runs the handshake of nc on a new goroutine, which calls established on success, and otherwise closes nc.
func (a *Acceptor) Accept(nc net.Conn, config func() *tls.Config, established func(*Conn)) {
	run := func(h *handshake) {
		c, err := h.run(nc, config())
		if a.finish(h, nc, err); err != nil {
			nc.Close()
			return
		}
		established(c)
	}
	if !a.start(sourceOf(nc.RemoteAddr()), run) {
		nc.Close()
	}
}

// start registers a handshake and starts its goroutine, unless the Acceptor is closed.
func (a *Acceptor) start(from netip.Prefix, run func(*handshake)) bool {
	limit := MaxHandshakes
	if a.opts.MaxPending != nil {
		limit = min(limit, max(1, a.opts.MaxPending()))
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.closed {
		return false
	}
	now := time.Now()
	for stalledBefore := now.Add(-stalledAfter); len(a.mu.pending) >= limit; {
		a.evict(func(h *handshake) int { return h.crowding(stalledBefore) })
	}
	h := &handshake{acceptor: a, source: a.mu.sources[from], accepted: now, granted: make(chan struct{}, 1)}
	h.ctx, h.cancel = context.WithCancelCause(context.Background())
	if h.source == nil {
		h.source = &source{prefix: from}
		a.mu.sources[from] = h.source
	}
	h.source.count++
	a.mu.pending = append(a.mu.pending, h)
	a.running.Add(1)
	a.wg.Go(func() {
		defer a.running.Add(-1)
		run(h)
	})
	return true
}

// evict aborts the oldest handshake with the highest rank. The caller must hold a.mu.
func (a *Acceptor) evict(rank func(*handshake) int) {
	victim, highest := a.mu.pending[0], 0
	for _, h := range a.mu.pending {
		if r := rank(h); r > highest {
			victim, highest = h, r
		}
	}
	victim.cancel(errEvicted)
	a.remove(victim)
}

// remove unregisters h, if it is registered. The caller must hold a.mu.
func (a *Acceptor) remove(h *handshake) {
	if h.source == nil {
		return
	}
	i := slices.Index(a.mu.pending, h)
	a.mu.pending = slices.Delete(a.mu.pending, i, i+1)
	a.mu.input -= h.input
	if h.source.count--; h.source.count == 0 {
		delete(a.mu.sources, h.source.prefix)
	}
	h.source = nil
}

// finish unregisters h, and counts and logs its outcome.
func (a *Acceptor) finish(h *handshake, nc net.Conn, err error) {
	h.cancel(nil)
	a.mu.Lock()
	a.remove(h)
	switch stats := &a.mu.stats; {
	case err == nil:
		stats.Completed++
	case errors.Is(err, errTimeout), errors.Is(err, errAbandoned):
		stats.TimedOut++
	case errors.Is(err, errEvicted):
		stats.Evicted++
	case a.mu.closed, h.input == 0 && !errors.Is(err, errNoConfig):
		err = nil // a shutdown, or a TCP health check
	default:
		stats.Failed++
	}
	a.mu.Unlock()
	if err != nil {
		a.explain(nc, err)
	}
}

// Congested reports whether the caller should briefly stop accepting. An evicted connection is closed by its own
// goroutine, so a faster caller could run out of descriptors.
func (a *Acceptor) Congested() bool { return a.running.Load()-a.Stats().Pending > maxEnding }

// Stats returns the current counts.
func (a *Acceptor) Stats() Stats {
	a.mu.Lock()
	defer a.mu.Unlock()
	stats := a.mu.stats
	stats.Pending = int64(len(a.mu.pending))
	return stats
}

// Close aborts the handshakes in progress, waits for their goroutines, and refuses new ones.
func (a *Acceptor) Close() {
	a.mu.Lock()
	a.mu.closed = true
	for _, h := range a.mu.pending {
		h.cancel(net.ErrClosed)
	}
	a.mu.Unlock()
	a.wg.Wait()
}

func (h *handshake) run(nc net.Conn, config *tls.Config) (*Conn, error) {
	if config == nil {
		return nil, errNoConfig
	}
	h.deadline, h.timeout = time.Now().Add(HandshakeTimeout), time.AfterFunc(HandshakeTimeout, h.expire)
	defer h.timeout.Stop()
	c := Server(nc, config)
	return c, h.establish(c)
}

// establish runs the handshake of c within the Acceptor's limits.
func (h *handshake) establish(c *Conn) error {
	defer time.AfterFunc(maxHandshakeAge, h.expire).Stop()
	c.codec.transport.limits, h.raw = h, c.raw
	return c.HandshakeContext(h.ctx)
}

func (h *handshake) expire() { h.cancel(errTimeout) }

func sourceOf(addr net.Addr) netip.Prefix {
	tcp, ok := addr.(*net.TCPAddr)
	if !ok {
		return netip.Prefix{}
	}
	ip := tcp.AddrPort().Addr().Unmap()
	return netip.PrefixFrom(ip, min(ip.BitLen(), ipv6SourceBits)).Masked()
}
