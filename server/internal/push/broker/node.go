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

// Options are what a [Broker] is made of. All must be set.
type Options struct {
	Self        ring.NodeID
	NodeTimeout time.Duration
	Context     context.Context // ends when the node closes
	Go          func(func())    // runs a function on a goroutine of its own, for whose end the node waits when it closes
	Logger      *slog.Logger
	Map         func() *ring.Map       // the newest
	Level       func() int             // the protocol level that all nodes speak
	Down        func(ring.NodeID) bool // whether the leader says so
	Warmed      func()                 // is called when [Broker.Warming] ends; it must not wait
	Dial        bus.Dialer
}

// Broker is a node's part in news. Any goroutine may use it, also under the lock of a slot.
type Broker struct {
	opt    Options
	wishes table
	inbox  inbox
	self   *listener // stands for this node among those that want something
	local  Stamp     // see LocalStamp
	loops  []*Loop   // all are added before Start

	listeners atomic.Pointer[[]*listener] // those of mu, for whoever does not have the lock
	sources   atomic.Pointer[[]*source]   // the same
	syncs     atomic.Uint64               // the last number that sources were asked to send back
	informed  atomic.Bool                 // the wishes of all nodes that are waited for are known
	crowded   atomic.Int32                // how many streams are over highWater
	unacked   atomic.Int32                // how many streams have something that is not acknowledged
	gathering atomic.Int32                // how many loops will write the streams at the end of their batch
	kick      chan struct{}               // has the watcher look

	missed, costly seldom.Line

	mu struct {
		sync.Mutex
		watched
	}
}

// New makes a node's part in news. It meets other nodes after [Broker.Start].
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

// Possible reports whether all nodes know news.
func (n *Broker) Possible() bool { return n.opt.Level() >= feature.Broker }

// Wanted reports whether a client of any node has a wish of that kind. It costs an atomic load.
func (n *Broker) Wanted(kind Kind) bool { return n.wishes.names[kind].Load() > 0 }

// Publish gives an item to each node that wants it, and returns how many clients do. The item is copied. Items that are published one after the other reach each node in that
// order. Publish never waits: a node for which too much is on its way loses items. So whoever can wait asks [Broker.Ready] first.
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

// Audience is what Publish would return now.
func (n *Broker) Audience(kind Kind, name []byte) (clients int) {
	var room [8]*listener
	_, clients = n.wishes.audience(kind, name, room[:0])
	return clients
}

// Send gives an item to one node, which may be this one. If there is no stream to that node, it gets [Lost] or [Back] instead.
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

// Ready reports whether to publish now. Otherwise this node has just started or come back, and does not know all wishes yet, or too much is on its way. The event loops are
// woken when that ends.
func (n *Broker) Ready() bool {
	if !n.informed.Load() {
		n.Look()
		return false
	}
	return n.crowded.Load() == 0
}

// Hears reports whether the items of another node come, and it knows this node's wishes. That holds from [Back] to [Lost].
func (n *Broker) Hears(id ring.NodeID) bool {
	for _, s := range *n.sources.Load() {
		if s.id == id {
			return s.heard.Load()
		}
	}
	return id == n.opt.Self
}

// Names is how many names of a kind are wanted in the cluster.
func (n *Broker) Names(kind Kind) int { return int(n.wishes.names[kind].Load()) }

// Clients is how many clients in the cluster have a wish with just that name.
func (n *Broker) Clients(kind Kind, name []byte) (count int) {
	p := n.wishes.partOf(kind, name)
	p.RLock()
	defer p.RUnlock()
	_, count = p.by[string(name)].collect(nil, 0)
	return count
}

// EachName calls fn with the names of a kind that are wanted in the cluster. It may take long, so no event loop may call it.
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

// Bounds of the wishes of a whole cluster.
const (
	MaxChannels  = 4_000_000 // of each of the two kinds
	MaxPatterns  = 250_000
	MaxAlike     = 4096      // patterns that a name may have to be compared with because it has their beginning, or their end
	MaxName      = 64 << 10  // bytes of a channel
	MaxPattern   = 1 << 10   // bytes of a pattern
	MaxNameBytes = 512 << 20 // of all names together

	// MaxPatternBytes bounds all patterns of a kind together, and with them the work for one name.
	MaxPatternBytes = 16 << 20
)

// Why a wish is refused. The texts are for clients.
var (
	ErrLongName     = fmt.Errorf("ERR the name of a channel may have at most %d bytes", MaxName)
	ErrLongPattern  = fmt.Errorf("ERR a pattern may have at most %d bytes", MaxPattern)
	ErrChannels     = fmt.Errorf("ERR at most %d channels may have subscribers", MaxChannels)
	ErrPatterns     = fmt.Errorf("ERR at most %d patterns may have subscribers", MaxPatterns)
	ErrAlike        = fmt.Errorf("ERR at most %d patterns may begin with the same text and end with the same text", MaxAlike)
	ErrPatternBytes = fmt.Errorf("ERR all patterns together may have at most %d bytes", MaxPatternBytes)
	ErrNameBytes    = errors.New("ERR the names of channels and patterns take too much memory")
)

// Admit says why a client must not wish for a name, or returns nil. Nodes that are asked at the same moment may together pass a bound by a little.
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

// want changes how many clients of this node want a name, and tells the other nodes.
func (n *Broker) want(kind Kind, name string, more int) {
	raw := longcopy.View(name)
	p := n.wishes.partOf(kind, raw)
	p.Lock()
	defer p.Unlock()
	clients := uint32(int(p.by[name].clients(n.self)) + more) //nolint:gosec // a count of clients
	if n.self.wishes.Load() == 0 {
		defer n.Look() // it begins to send signs of life
	}
	n.wishes.set(kind, p, name, wish{of: n.self, clients: clients})
	for _, s := range *n.sources.Load() {
		s.tell(wishFrame(kind, raw, clients))
	}
}

func wishFrame(kind Kind, name []byte, clients uint32) *Item {
	return &Item{Kind: frameWish, Stamp: Stamp{uint64(kind), uint64(clients)}, Name: name}
}

// Sent returns a function that reports whether other nodes have all items that were published before Sent was called. That comes true at the latest when those which do not
// answer are given up.
func (n *Broker) Sent() (arrived func() bool) {
	marks := n.marks(nil)
	return func() bool { return passed(marks) }
}

// flushStep is how often Flush looks.
const flushStep = 500 * time.Microsecond

// Flush returns when other nodes have all items that were published before, or after an eighth of the node timeout. A node calls it before it gives slots away, for what
// has been published at the last moment, such as the expiry of their last key. Then no item of their next primary can pass one of its own.
func (n *Broker) Flush() {
	marks := n.marks(nil)
	for until := time.Now().Add(n.opt.NodeTimeout / 8); !passed(marks) && time.Now().Before(until) && n.opt.Context.Err() == nil; {
		time.Sleep(flushStep)
	}
}

// wakeLoops has the loops that wait for other nodes look again.
func (n *Broker) wakeLoops() {
	for _, l := range n.loops {
		if l.waits.Load() {
			l.wake()
		}
	}
}

// tooCostly logs that patterns have counted as not matching a name.
func (n *Broker) tooCostly(patterns, nameBytes int) {
	if leftOut, due := n.costly.Due(); due {
		n.opt.Logger.Warn("patterns take too long to compare with a name, so their subscribers miss a message", "patterns", patterns, "name_bytes", nameBytes, "unlogged_before", leftOut)
	}
}

// miss logs that the clients of a node do not get some items.
func (n *Broker) miss(id ring.NodeID, why string) {
	if leftOut, due := n.missed.Due(); due {
		n.opt.Logger.Warn("the clients of a node miss messages", "node", id, "why", why, "unlogged_before", leftOut)
	}
}
