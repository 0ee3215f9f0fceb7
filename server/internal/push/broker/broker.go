package broker

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/loglimit"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/overhead"
)

// Options configures a [Broker]. All fields but Memory are required.
type Options struct {
	Self        ring.NodeID
	NodeTimeout time.Duration
	Context     context.Context // canceled when the node closes
	Go          func(func())    // starts a goroutine that the node waits for when it closes
	Logger      *slog.Logger
	Map         func() *ring.Map       // returns the current cluster map
	Level       func() int             // returns the protocol level that all nodes support
	Down        func(ring.NodeID) bool // reports whether the leader considers a node down
	Warmed      func()                 // called when [Broker.Warming] turns false; must not block
	Dial        bus.Dialer
	Memory      *overhead.Account // counts the subscriptions
}

// Broker routes events to and from other nodes. It is safe for concurrent use, also under a shard latch.
type Broker struct {
	opt   Options
	subs  table
	inbox inbox
	self  *listener // represents this node in the subscription table
	local Stamp     // identifies events produced on this node; see LocalStamp

	loops     []*Loop // all are added before Start
	connLoops []*Loop // the loops that serve connections

	probeTimeout time.Duration // how long a new connection waits for its loop

	listeners  atomic.Pointer[[]*listener] // lock-free snapshot of mu.listeners
	sources    atomic.Pointer[[]*source]   // lock-free snapshot of mu.sources
	syncs      atomic.Uint64               // the latest sync number; a peer echoes it once it has our subscriptions
	warm       atomic.Bool                 // the subscriptions of all live nodes are known
	congested  atomic.Int32                // number of buffers over highWater
	unacked    atomic.Int32                // number of streams with unacknowledged events
	coalescing atomic.Int32                // number of loops that will flush the streams in Work
	kick       chan struct{}               // wakes the monitor goroutine

	lossLog, slowPatternLog loglimit.Limiter

	mu struct {
		sync.Mutex
		peerState
	}
}

// New returns a broker. It connects to other nodes after [Broker.Start].
func New(opt Options) *Broker {
	b := &Broker{opt: opt, local: newLocalStamp(), kick: make(chan struct{}, 1)}
	b.self = &listener{broker: b, id: opt.Self}
	b.probeTimeout = min(opt.NodeTimeout/ticksInTimeout, maxProbeTime)
	b.subs.init(opt.Memory.OrUnshared())
	b.subs.onOverBudget, b.inbox.broker = b.logSlowPatterns, b
	b.listeners.Store(new([]*listener))
	b.sources.Store(new([]*source))
	b.mu.listeners, b.mu.sources = map[ring.NodeID]*listener{}, map[ring.NodeID]*source{}
	return b
}

// Memory returns the account of subscriptions, to which consumers add the memory of their subscribers.
func (b *Broker) Memory() *overhead.Account { return b.subs.memory }

// Supported reports whether all nodes support the broker protocol.
func (b *Broker) Supported() bool { return b.opt.Level() >= feature.Broker }

// HasSubscribers reports whether any node has a subscription of the given kind. It costs one atomic load.
func (b *Broker) HasSubscribers(kind Kind) bool { return b.subs.names[kind].Load() > 0 }

// Publish copies an event to every subscribed node, and returns the number of subscribed clients. Events reach each
// node in publishing order. Publish never blocks: a node whose buffer overflows loses events, so callers that can wait
// should check [Broker.Ready] first.
func (b *Broker) Publish(ev *Event) (clients int) {
	var buf [8]*listener
	to, clients := b.subs.receivers(ev.Kind, ev.Name, buf[:0])
	if len(to) == 0 {
		return 0
	}
	frame := sharedFrame(ev)
	for _, l := range to {
		l.send(ev, frame)
	}
	return clients
}

// CountReceivers returns what Publish would return, without publishing.
func (b *Broker) CountReceivers(kind Kind, name []byte) (clients int) {
	var buf [8]*listener
	_, clients = b.subs.receivers(kind, name, buf[:0])
	return clients
}

// Send sends an event to one node, possibly this one. Without a stream to that node the event is lost, which the node
// learns from [StreamLost] or [StreamRestored].
func (b *Broker) Send(to ring.NodeID, ev *Event) {
	if to == b.opt.Self {
		b.self.send(ev, sharedFrame(ev))
		return
	}
	for _, l := range *b.listeners.Load() {
		if l.id == to {
			l.send(ev, sharedFrame(ev))
		}
	}
}

// Ready reports whether publishers may proceed. It is false while the node is learning the subscriptions after a start
// or a lost lease, and while a buffer is over highWater. The event loops are woken when it turns true.
func (b *Broker) Ready() bool {
	if !b.warm.Load() {
		b.Refresh()
		return false
	}
	return b.congested.Load() == 0
}

// StreamsFrom reports whether a node knows our subscriptions and streams its events here. That holds from
// [StreamRestored] until [StreamLost].
func (b *Broker) StreamsFrom(id ring.NodeID) bool {
	for _, s := range *b.sources.Load() {
		if s.id == id {
			return s.streaming.Load()
		}
	}
	return id == b.opt.Self
}

// Names returns the number of distinct subscribed names of a kind in the cluster.
func (b *Broker) Names(kind Kind) int { return int(b.subs.names[kind].Load()) }

// Clients returns the number of clients in the cluster that subscribe to exactly this name.
func (b *Broker) Clients(kind Kind, name []byte) (count int) {
	p := b.subs.stripeOf(kind, name)
	p.RLock()
	defer p.RUnlock()
	_, count = p.topics[string(name)].collect(nil, 0)
	return count
}

// EachName calls fn for each subscribed name of a kind in the cluster. It is too slow to call on an event loop.
func (b *Broker) EachName(kind Kind, fn func(name string)) {
	var names []string
	for i := range b.subs.stripes[kind] {
		p := &b.subs.stripes[kind][i]
		p.RLock()
		for name := range p.topics {
			names = append(names, name)
		}
		p.RUnlock()
		for _, name := range names {
			fn(name)
		}
		names = names[:0]
	}
}

// Cluster-wide limits on subscriptions.
const (
	MaxChannels   = 4_000_000 // applies to plain and to sharded channels separately
	MaxPatterns   = 250_000
	MaxBucketSize = 4096     // patterns indexed under the same literal prefix or suffix
	MaxName       = 64 << 10 // length of a channel name, in bytes
	MaxPattern    = 1 << 10  // length of a pattern, in bytes

	// MaxPatternBytes limits the total size of the patterns of one kind, and thus the cost of matching a name.
	MaxPatternBytes = 16 << 20
	// MaxNameBytes limits the total length of all names, whatever the memory: peers close a stream that sends far more.
	MaxNameBytes = 512 << 20
)

// Errors of [Broker.Admit]. The texts are sent to clients.
var (
	ErrLongName     = fmt.Errorf("ERR channel name exceeds the limit of %d bytes", MaxName)
	ErrLongPattern  = fmt.Errorf("ERR pattern exceeds the limit of %d bytes", MaxPattern)
	ErrChannels     = fmt.Errorf("ERR too many subscribed channels: the limit is %d", MaxChannels)
	ErrPatterns     = fmt.Errorf("ERR too many subscribed patterns: the limit is %d", MaxPatterns)
	ErrBucketFull   = fmt.Errorf("ERR too many patterns with the same prefix and suffix: the limit is %d", MaxBucketSize)
	ErrPatternBytes = fmt.Errorf("ERR total size of subscribed patterns exceeds the limit of %d bytes", MaxPatternBytes)
	ErrNameBytes    = errors.New("ERR subscribed channel names and patterns use too much memory")
	ErrMemory       = errors.New("OOM not enough memory for more subscriptions")
)

// Admit returns an error if subscribing to name would exceed a limit. Concurrent subscriptions on several nodes can
// overshoot a limit slightly.
func (b *Broker) Admit(kind Kind, name []byte) error {
	p := b.subs.stripeOf(kind, name)
	p.RLock()
	defer p.RUnlock()
	switch isPattern := p.patterns != nil; {
	case !b.subs.memory.Admits(p.topicCost(min(len(name), MaxName))):
		return ErrMemory
	case p.topics[string(name)] != nil:
		return nil
	case isPattern && len(name) > MaxPattern:
		return ErrLongPattern
	case len(name) > MaxName:
		return ErrLongName
	case isPattern && b.Names(kind) >= MaxPatterns:
		return ErrPatterns
	case isPattern && p.patterns.bytes+len(name) > MaxPatternBytes:
		return ErrPatternBytes
	case isPattern && p.patterns.BucketSize(string(name)) >= MaxBucketSize:
		return ErrBucketFull
	case b.Names(kind) >= MaxChannels:
		return ErrChannels
	case b.subs.bytes.Load()+int64(len(name)) > MaxNameBytes:
		return ErrNameBytes
	}
	return nil
}

// addSubscribers changes this node's subscriber count for a name, and sends the new count to the other nodes.
func (b *Broker) addSubscribers(kind Kind, name string, delta int) {
	raw := longcopy.UnsafeBytes(name)
	p := b.subs.stripeOf(kind, raw)
	p.Lock()
	defer p.Unlock()
	clients := uint32(int(p.topics[name].clients(b.self)) + delta)
	if b.self.subs.Load() == 0 {
		defer b.Refresh() // the monitor starts sending heartbeats
	}
	b.subs.set(kind, p, name, subscription{node: b.self, clients: clients})
	for _, s := range *b.sources.Load() {
		s.sendSubscription(subscriptionFrame(kind, raw, clients))
	}
}

func subscriptionFrame(kind Kind, name []byte, clients uint32) *Event {
	return &Event{Kind: frameSubscription, Stamp: Stamp{uint64(kind), uint64(clients)}, Name: name}
}

// DeliveryCheck returns a function that reports whether other nodes have received all events published before this
// call. It turns true at the latest when unresponsive nodes are dropped.
func (b *Broker) DeliveryCheck() (arrived func() bool) {
	marks := b.watermarks(nil)
	return func() bool { return allAcked(marks) }
}

const flushPollInterval = 500 * time.Microsecond

// Flush waits until other nodes have all events published so far, for at most an eighth of the node timeout. A node
// calls it before a handoff, so that the next primary's events cannot overtake a last event such as a key's expiry.
func (b *Broker) Flush() {
	marks := b.watermarks(nil)
	for until := time.Now().Add(b.opt.NodeTimeout / 8); !allAcked(marks) && time.Now().Before(until) && b.opt.Context.Err() == nil; {
		time.Sleep(flushPollInterval)
	}
}

// wakeLoops wakes the loops that are waiting for other nodes.
func (b *Broker) wakeLoops() {
	for _, l := range b.loops {
		if l.waiting.Load() {
			l.wake()
		}
	}
}

func (b *Broker) logSlowPatterns(patterns, nameBytes int) {
	if suppressed, due := b.slowPatternLog.Allow(); due {
		b.opt.Logger.Warn("patterns exceed their matching budget, dropping a message for their subscribers", "patterns", patterns, "name_bytes", nameBytes, "unlogged_before", suppressed)
	}
}

func (b *Broker) logEventLoss(id ring.NodeID, why string) {
	if suppressed, due := b.lossLog.Allow(); due {
		b.opt.Logger.Warn("dropping messages for a node's clients", "node", id, "why", why, "unlogged_before", suppressed)
	}
}
