package broker

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

// Silence is counted in ticks, and not by a clock. So a process that was stopped for a while does not take the others for silent. There are ticks only while somebody has a wish,
// or is waited for: otherwise the connections cost nothing.
const (
	ticksInTimeout = 8
	beatTicks      = 2                  // from one sign of life to the next, of a node that has wishes
	downTicks      = 4                  // of silence, after which a node is given up that the leader holds for down
	patienceTicks  = 2 * ticksInTimeout // of silence, after which any node is given up
)

// watched is what a node knows of the others.
type watched struct {
	listeners map[ring.NodeID]*listener
	sources   map[ring.NodeID]*source
	m         *ring.Map           // that the sources fit; nil = news have not begun
	awaited   map[ring.NodeID]int // nodes that may have wishes of which this one does not know, and for how many ticks they have been waited for
	lease     time.Duration       // until when this node was known to have one
	awoke     time.Duration       // when it has last started, or come back after a time without a lease
	ticks     int
}

// Start has the node meet the others, as soon as all know news.
func (n *Broker) Start() { n.opt.Go(n.watch) }

// Look has the node look at the map and at the other nodes soon. It never waits.
func (n *Broker) Look() {
	select {
	case n.kick <- struct{}{}:
	default:
	}
}

// Leased is told until when the node has a lease, whenever it gets one. After a time without, other nodes may have given it up, and told it nothing of their wishes.
func (n *Broker) Leased(until time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	lapsed := n.mu.lease != 0 && n.mu.lease <= clock.Mono() && until > clock.Mono()
	n.mu.lease = max(n.mu.lease, until)
	switch {
	case n.mu.m == nil:
		n.Look()
	case lapsed:
		for _, l := range n.mu.listeners {
			l.out.Lock()
			l.hangUp()
			l.silent.Store(0)
			l.out.Unlock()
		}
		for _, s := range n.mu.sources {
			s.dialSoon()
		}
		n.awaitAll()
		n.Look()
	}
}

// Warming reports whether this node has yet to learn the subscriptions of other nodes. Before its first lease it does
// not know the protocol level, and so not whether there can be any.
func (n *Broker) Warming() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.informed.Load() && (n.mu.lease == 0 || n.Possible())
}

func (n *Broker) watch() {
	var next <-chan time.Time
	for tick := false; ; {
		if n.look(tick) && next == nil {
			next = time.After(n.opt.NodeTimeout / ticksInTimeout)
		}
		select {
		case <-n.opt.Context.Done():
			return
		case <-n.kick:
			tick = false
		case <-next:
			tick, next = true, nil
		}
	}
}

// look sees to all that has changed, and reports whether there is something to count ticks for.
func (n *Broker) look(tick bool) (busy bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.follow() {
		return false
	}
	if tick {
		n.mu.ticks++
	}
	for _, s := range n.mu.sources {
		busy = n.lookAtSource(s, tick) || busy
	}
	for _, l := range n.mu.listeners {
		busy = n.lookAtListener(l, tick) || busy
	}
	for id, ticks := range n.mu.awaited {
		if tick {
			n.mu.awaited[id]++
		}
		if !n.awaits(id, ticks) {
			delete(n.mu.awaited, id)
		}
	}
	if len(n.mu.awaited) == 0 && !n.informed.Swap(true) {
		n.opt.Warmed()
		n.wakeAll()
	}
	return busy || len(n.mu.awaited) > 0
}

// follow makes the sources fit the map. It reports false until news begin. The caller holds the lock.
func (n *Broker) follow() bool {
	m, first := n.opt.Map(), n.mu.m == nil
	if first && (!n.Possible() || m.IndexOf(n.opt.Self) == ring.None) {
		return false
	}
	if m == n.mu.m {
		return true
	}
	n.mu.m = m
	for id, s := range n.mu.sources {
		if m.IndexOf(id) == ring.None {
			s.ch.Close()
			delete(n.mu.sources, id)
		}
	}
	var added []*source
	for i := range m.Nodes {
		id := m.Nodes[i].ID
		if id == n.opt.Self {
			continue
		}
		if n.mu.sources[id] == nil {
			n.mu.sources[id] = newSource(n, id)
			added = append(added, n.mu.sources[id])
		}
		n.mu.sources[id].ch.SetAddr(m.Nodes[i].Bus)
	}
	sources := slices.Collect(maps.Values(n.mu.sources))
	n.sources.Store(&sources) // before they connect: from then on they must get each wish
	for _, s := range added {
		n.opt.Go(func() { s.ch.Run(s.serve) })
	}
	if first {
		n.awaitAll()
	} else if clock.Mono()-n.mu.awoke < n.opt.NodeTimeout*patienceTicks/ticksInTimeout {
		for _, s := range added { // this node's first map may have been an old one
			n.mu.awaited[s.id] = 0
			n.informed.Store(false)
		}
	}
	n.wakeLoops()
	return true
}

// awaitAll has publishers wait until each other node has told its wishes. The caller holds the lock.
func (n *Broker) awaitAll() {
	n.mu.awaited, n.mu.awoke = map[ring.NodeID]int{}, clock.Mono()
	for id := range n.mu.sources {
		n.mu.awaited[id] = 0
	}
	n.informed.Store(false)
}

// awaits reports whether the wishes of a node are still waited for, after so many ticks. The caller holds the lock.
func (n *Broker) awaits(id ring.NodeID, ticks int) bool {
	if l := n.mu.listeners[id]; l != nil {
		l.out.Lock()
		defer l.out.Unlock()
		if l.conn != nil { // many wishes take their time
			return !l.told
		}
	}
	return ticks < patienceTicks && !n.isGone(id)
}

// isGone reports whether a node is known not to serve. The caller holds the lock.
func (n *Broker) isGone(id ring.NodeID) bool {
	s := n.mu.sources[id]
	return s == nil || s.refused.Load() || n.opt.Down(id)
}

// isOver reports whether to give a node up. The caller holds the lock.
func (n *Broker) isOver(id ring.NodeID, connected bool, silent int32) bool {
	return silent >= patienceTicks || (!connected || silent >= downTicks) && n.isGone(id)
}

func (n *Broker) lookAtSource(s *source, tick bool) (busy bool) {
	if s.givenUp.Load() {
		return false
	}
	if s.heard.Load() && n.self.wishes.Load() == 0 && s.synced.Load() >= n.syncs.Load() {
		s.silent.Store(0)
		return false
	}
	if tick && !s.blocked.Load() {
		s.silent.Add(1)
	}
	if tick && n.mu.ticks%beatTicks == 0 {
		s.sync()
	}
	s.out.Lock()
	defer s.out.Unlock()
	if !n.isOver(s.id, s.conn != nil, s.silent.Load()) {
		return true
	}
	s.hangUp()
	s.givenUp.Store(true)
	n.wakeLoops()
	return false
}

func (n *Broker) lookAtListener(l *listener, tick bool) (busy bool) {
	l.out.Lock()
	connected := l.conn != nil
	quiet := connected && l.told && l.wishes.Load() == 0 && l.out.len() == 0
	if tick && connected && !quiet && (l.wished || !l.told) {
		l.answer(Stamp{}) // its sync may be behind millions of wishes, which take longer than it waits for a silent node
	}
	l.out.Unlock()
	switch {
	case quiet:
		l.silent.Store(0)
		return false
	case tick:
		l.silent.Add(1)
	}
	if !l.gone.Load() && !n.isOver(l.id, connected, l.silent.Load()) {
		return true
	}
	if !l.gone.Load() && l.wishes.Load() > 0 && !n.isGone(l.id) {
		n.miss(l.id, "it does not answer")
	}
	n.forget(l)
	return false
}

// forget gives a listener up. The caller holds the lock.
func (n *Broker) forget(l *listener) {
	l.out.Lock()
	l.end()
	l.out.Unlock()
	delete(n.mu.listeners, l.id)
	n.showListeners()
	n.opt.Go(func() { n.wishes.sweep(l, math.MaxUint32) })
}

func (n *Broker) showListeners() {
	listeners := slices.Collect(maps.Values(n.mu.listeners))
	n.listeners.Store(&listeners)
}

// wakeAll has all loops try again what waits for Ready.
func (n *Broker) wakeAll() {
	for _, l := range n.loops {
		l.retry.Store(true)
		l.wake()
	}
}
