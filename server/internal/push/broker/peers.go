package broker

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
)

// Timeouts count ticks, not clock time, so that a process that was suspended does not time out its peers. Ticks run
// only while a node has subscriptions or is being waited for: idle connections cost nothing.
const (
	ticksInTimeout = 8
	beatTicks      = 2                  // heartbeat interval of a node with subscriptions
	downTicks      = 4                  // silence after which a node is dropped if the leader considers it down
	patienceTicks  = 2 * ticksInTimeout // silence after which any node is dropped
)

// peerState is the broker's view of the other nodes.
type watched struct {
	listeners map[ring.NodeID]*listener
	sources   map[ring.NodeID]*source
	m         *ring.Map           // the map that sources reflects; nil until the broker is active
	awaited   map[ring.NodeID]int // ticks spent waiting for each node whose subscriptions are unknown
	lease     time.Duration       // latest known expiry of this node's lease
	awoke     time.Duration       // when this node last started or regained its lease
	ticks     int
}

// Start starts the monitor goroutine, which connects to the other nodes once all support the protocol.
func (n *Broker) Start() { n.opt.Go(n.watch) }

// Refresh makes the monitor goroutine recheck the cluster map and the peers. It never blocks.
func (n *Broker) Look() {
	select {
	case n.kick <- struct{}{}:
	default:
	}
}

// LeaseRenewed must be called with the expiry of each new lease. After a gap between leases the broker relearns all
// subscriptions, because peers may have dropped this node and stopped sending updates.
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

// checkPeers applies map changes and timeouts, and reports whether further ticks are needed.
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

// applyMap adds and removes sources to match the cluster map. It returns false until this node is a member and all
// nodes support the protocol. The caller must hold b.mu.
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
	n.sources.Store(&sources) // publish before they connect, so that they miss no subscription update
	for _, s := range added {
		n.opt.Go(func() { s.ch.Run(s.serve) })
	}
	if first {
		n.awaitAll()
	} else if clock.Mono()-n.mu.awoke < n.opt.NodeTimeout*patienceTicks/ticksInTimeout {
		for _, s := range added { // this node's first map may have been stale
			n.mu.awaited[s.id] = 0
			n.informed.Store(false)
		}
	}
	n.wakeLoops()
	return true
}

// awaitAll pauses publishers until every other node has sent its subscriptions. The caller must hold b.mu.
func (n *Broker) awaitAll() {
	n.mu.awaited, n.mu.awoke = map[ring.NodeID]int{}, clock.Mono()
	for id := range n.mu.sources {
		n.mu.awaited[id] = 0
	}
	n.informed.Store(false)
}

// shouldAwait reports whether to keep waiting for a node's subscriptions. The caller must hold b.mu.
func (n *Broker) awaits(id ring.NodeID, ticks int) bool {
	if l := n.mu.listeners[id]; l != nil {
		l.out.Lock()
		defer l.out.Unlock()
		if l.conn != nil { // no timeout here: sending many subscriptions takes long
			return !l.told
		}
	}
	return ticks < patienceTicks && !n.isGone(id)
}

// isGone reports whether a node has been removed, refuses connections or is down. The caller must hold b.mu.
func (n *Broker) isGone(id ring.NodeID) bool {
	s := n.mu.sources[id]
	return s == nil || s.refused.Load() || n.opt.Down(id)
}

// shouldDrop reports whether to drop a peer after the given ticks of silence. The caller must hold b.mu.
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
		// Send a heartbeat: the peer's sync may be queued behind millions of subscriptions, and would time out.
		l.answer(Stamp{})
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
		n.miss(l.id, "the node is unresponsive")
	}
	n.forget(l)
	return false
}

// removeListener drops l and sweeps its subscriptions in the background. The caller must hold b.mu.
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

// wakeAll makes all loops retry the requests that wait for Ready.
func (n *Broker) wakeAll() {
	for _, l := range n.loops {
		l.retry.Store(true)
		l.wake()
	}
}
