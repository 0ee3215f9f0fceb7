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
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/seldom"
	"github.com/ringcache/ringcache/ring"
)

// Options configures a [Broker]. All fields are required.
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
}

// Broker routes events to and from other nodes. It is safe for concurrent use, also under a shard latch.
type Broker struct {
	opt    Options
	wishes table
	inbox  inbox
	self   *listener // represents this node in the subscription table
	local  Stamp     // see LocalStamp
	loops  []*Loop   // all are added before Start

	listeners atomic.Pointer[[]*listener] // lock-free snapshot of mu.listeners
	sources   atomic.Pointer[[]*source]   // lock-free snapshot of mu.sources
	syncs     atomic.Uint64               // the last sync number requested
	informed  atomic.Bool                 // the subscriptions of all live nodes are known
	crowded   atomic.Int32                // number of buffers over highWater
	unacked   atomic.Int32                // number of streams with unacknowledged events
	gathering atomic.Int32                // number of loops that will flush the streams in Work
	kick      chan struct{}               // wakes the monitor goroutine

	missed, costly seldom.Line

	mu struct {
		sync.Mutex
		watched
	}
}

// New returns a broker. It connects to other nodes after [Broker.Start].
func New(opt Options) *Broker {
	n := &Broker{opt: opt, local: newLocalStamp(), kick: make(chan struct{}, 1)}
	n.self = &listener{n: n, id: opt.Self}
	n.wishes.init()
	n.wishes.costly, n.inbox.n = n.tooCostly, n
	n.listeners.Store(new([]*listener))
	n.sources.Store(new([]*source))
	n.mu.listeners, n.mu.sources = map[ring.NodeID]*listener{}, map[ring.NodeID]*source{}
	return n
}

// Supported reports whether all nodes support the broker protocol.
func (n *Broker) Possible() bool { return n.opt.Level() >= feature.Broker }

// HasSubscribers reports whether any node has a subscription of the given kind. It costs one atomic load.
func (n *Broker) Wanted(kind Kind) bool { return n.wishes.names[kind].Load() > 0 }

// Publish copies an event to every subscribed node, and returns the number of subscribed clients. Events reach each
// node in publishing order. Publish never blocks: a node whose buffer overflows loses events, so callers that can wait
// should check [Broker.Ready] first.
func (n *Broker) Publish(it *Item) (clients int) {
	var room [8]*listener
	to, clients := n.wishes.audience(it.Kind, it.Name, room[:0])
	if len(to) == 0 {
		return 0
	}
	frame := share(it)
	for _, l := range to {
		l.send(it, frame)
	}
	return clients
}

// CountReceivers returns what Publish would return, without publishing.
func (n *Broker) Audience(kind Kind, name []byte) (clients int) {
	var room [8]*listener
	_, clients = n.wishes.audience(kind, name, room[:0])
	return clients
}

// Send sends an event to one node, possibly this one. Without a stream to that node the event is lost, which the node
// learns from [StreamLost] or [StreamRestored].
func (n *Broker) Send(to ring.NodeID, it *Item) {
	if to == n.opt.Self {
		n.self.send(it, share(it))
		return
	}
	for _, l := range *n.listeners.Load() {
		if l.id == to {
			l.send(it, share(it))
		}
	}
}

// Ready reports whether publishers may proceed. It is false while the node is learning the subscriptions after a start
// or a lost lease, and while a buffer is over highWater. The event loops are woken when it turns true.
func (n *Broker) Ready() bool {
	if !n.informed.Load() {
		n.Look()
		return false
	}
	return n.crowded.Load() == 0
}

// StreamsFrom reports whether a node knows our subscriptions and streams its events here. That holds from
// [StreamRestored] until [StreamLost].
func (n *Broker) Hears(id ring.NodeID) bool {
	for _, s := range *n.sources.Load() {
		if s.id == id {
			return s.heard.Load()
		}
	}
	return id == n.opt.Self
}

// Names returns the number of distinct subscribed names of a kind in the cluster.
func (n *Broker) Names(kind Kind) int { return int(n.wishes.names[kind].Load()) }

// Clients returns the number of clients in the cluster that subscribe to exactly this name.
func (n *Broker) Clients(kind Kind, name []byte) (count int) {
	p := n.wishes.partOf(kind, name)
	p.RLock()
	defer p.RUnlock()
	_, count = p.by[string(name)].collect(nil, 0)
	return count
}

// EachName calls fn for each subscribed name of a kind in the cluster. It is too slow to call on an event loop.
func (n *Broker) EachName(kind Kind, fn func(name string)) {
	var names []string
	for i := range n.wishes.parts[kind] {
		p := &n.wishes.parts[kind][i]
		p.RLock()
		for name := range p.by {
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
	MaxChannels  = 4_000_000 // for plain and for sharded channels, each
	MaxPatterns  = 250_000
	MaxAlike     = 4096      // patterns indexed under the same literal prefix or suffix
	MaxName      = 64 << 10  // bytes of a channel
	MaxPattern   = 1 << 10   // bytes of a pattern
	MaxNameBytes = 512 << 20 // of all names together

	// MaxPatternBytes limits the total size of the patterns of one kind, and thus the cost of matching a name.
	MaxPatternBytes = 16 << 20
)

// Errors of [Broker.Admit]. The texts are sent to clients.
var (
	ErrLongName     = fmt.Errorf("ERR the name of a channel may have at most %d bytes", MaxName)
	ErrLongPattern  = fmt.Errorf("ERR a pattern may have at most %d bytes", MaxPattern)
	ErrChannels     = fmt.Errorf("ERR at most %d channels may have subscribers", MaxChannels)
	ErrPatterns     = fmt.Errorf("ERR at most %d patterns may have subscribers", MaxPatterns)
	ErrAlike        = fmt.Errorf("ERR at most %d patterns may begin with the same text and end with the same text", MaxAlike)
	ErrPatternBytes = fmt.Errorf("ERR all patterns together may have at most %d bytes", MaxPatternBytes)
	ErrNameBytes    = errors.New("ERR the names of channels and patterns take too much memory")
)

// Admit returns an error if subscribing to name would exceed a limit. Concurrent subscriptions on several nodes can
// overshoot a limit slightly.
func (n *Broker) Admit(kind Kind, name []byte) error {
	p := n.wishes.partOf(kind, name)
	p.RLock()
	defer p.RUnlock()
	switch isPattern := p.patterns != nil; {
	case p.by[string(name)] != nil:
		return nil
	case isPattern && len(name) > MaxPattern:
		return ErrLongPattern
	case len(name) > MaxName:
		return ErrLongName
	case isPattern && n.Names(kind) >= MaxPatterns:
		return ErrPatterns
	case isPattern && p.patterns.bytes+len(name) > MaxPatternBytes:
		return ErrPatternBytes
	case isPattern && p.patterns.Alike(string(name)) >= MaxAlike:
		return ErrAlike
	case n.Names(kind) >= MaxChannels:
		return ErrChannels
	case n.wishes.bytes.Load()+int64(len(name)) > MaxNameBytes:
		return ErrNameBytes
	}
	return nil
}

// addSubscribers changes this node's subscriber count for a name, and sends the new count to the other nodes.
func (n *Broker) want(kind Kind, name string, more int) {
	raw := longcopy.View(name)
	p := n.wishes.partOf(kind, raw)
	p.Lock()
	defer p.Unlock()
	clients := uint32(int(p.by[name].clients(n.self)) + more) //nolint:gosec // a count of clients
	if n.self.wishes.Load() == 0 {
		defer n.Look() // the monitor starts sending heartbeats
	}
	n.wishes.set(kind, p, name, wish{of: n.self, clients: clients})
	for _, s := range *n.sources.Load() {
		s.tell(wishFrame(kind, raw, clients))
	}
}

func wishFrame(kind Kind, name []byte, clients uint32) *Item {
	return &Item{Kind: frameWish, Stamp: Stamp{uint64(kind), uint64(clients)}, Name: name}
}

// DeliveryCheck returns a function that reports whether other nodes have received all events published before this
// call. It turns true at the latest when unresponsive nodes are dropped.
func (n *Broker) Sent() (arrived func() bool) {
	marks := n.marks(nil)
	return func() bool { return passed(marks) }
}

const flushStep = 500 * time.Microsecond

// Flush waits until other nodes have all events published so far, for at most an eighth of the node timeout. A node
// calls it before a handoff, so that the next primary's events cannot overtake a last event such as a key's expiry.
func (n *Broker) Flush() {
	marks := n.marks(nil)
	for until := time.Now().Add(n.opt.NodeTimeout / 8); !passed(marks) && time.Now().Before(until) && n.opt.Context.Err() == nil; {
		time.Sleep(flushStep)
	}
}

// wakeLoops wakes the loops that are waiting for other nodes.
func (n *Broker) wakeLoops() {
	for _, l := range n.loops {
		if l.waits.Load() {
			l.wake()
		}
	}
}

func (n *Broker) tooCostly(patterns, nameBytes int) {
	if leftOut, due := n.costly.Due(); due {
		n.opt.Logger.Warn("patterns exceed their matching budget, so their subscribers miss a message", "patterns", patterns, "name_bytes", nameBytes, "unlogged_before", leftOut)
	}
}

func (n *Broker) miss(id ring.NodeID, why string) {
	if leftOut, due := n.missed.Due(); due {
		n.opt.Logger.Warn("the clients of a node miss messages", "node", id, "why", why, "unlogged_before", leftOut)
	}
}
