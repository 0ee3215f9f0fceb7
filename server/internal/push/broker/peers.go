package broker

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/nodetimeout"
	"github.com/ringcache/ringcache/ring"
)

// Timeouts count ticks, not clock time, so that a process that was suspended does not time out its peers. Ticks run
// only while a node has subscriptions or is being waited for: idle connections cost nothing.
const (
	ticksInTimeout = 8
	heartbeatTicks = 2                  // heartbeat interval of a node with subscriptions
	downTicks      = 4                  // silence after which a node is dropped if the leader considers it down
	redialTicks    = ticksInTimeout     // silence after which a source resumes its stream on a new connection
	timeoutTicks   = 2 * ticksInTimeout // silence after which any node is dropped; see peerState.dropTicks

	// directWriteTicks is the silence after which other loops stop writing to a connection. Their messages would hide
	// from the peer that the connection's loop is stalled.
	directWriteTicks = heartbeatTicks + 1
)

// peerState is the broker's view of the other nodes.
type peerState struct {
	listeners   map[ring.NodeID]*listener
	sources     map[ring.NodeID]*source
	m           *ring.Map           // the map that sources reflects; nil until the broker is active
	awaited     map[ring.NodeID]int // ticks spent waiting for each node whose subscriptions are unknown
	lease       time.Duration       // latest known expiry of this node's lease
	activeSince time.Duration       // when this node last started or regained its lease
	ticks       int
	// dropTicks is timeoutTicks, scaled to the longest node timeout. A node that hangs must lose its lease before it is
	// dropped, or it would not know that it has missed subscriptions.
	dropTicks int
}

// Start starts the monitor goroutine, which connects to the other nodes once all support the protocol.
func (b *Broker) Start() { b.opt.Go(b.monitor) }

// Refresh makes the monitor goroutine recheck the cluster map and the peers. It never blocks.
func (b *Broker) Refresh() {
	select {
	case b.kick <- struct{}{}:
	default:
	}
}

// LeaseRenewed must be called with the expiry of each new lease. After a gap between leases the broker relearns all
// subscriptions, because peers may have dropped this node and stopped sending updates.
func (b *Broker) LeaseRenewed(until time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	expired := b.mu.lease != 0 && b.mu.lease <= clock.Mono() && until > clock.Mono()
	b.mu.lease = max(b.mu.lease, until)
	switch {
	case b.mu.m == nil:
		b.Refresh()
	case expired:
		for _, l := range b.mu.listeners {
			l.out.Lock()
			l.disconnect()
			l.silentTicks.Store(0)
			l.out.Unlock()
		}
		for _, s := range b.mu.sources {
			s.dialSoon()
		}
		b.awaitAll()
		b.Refresh()
	}
}

// Warming reports whether this node has yet to learn the subscriptions of other nodes. Before its first lease it does
// not know the protocol level, and so not whether there can be any.
func (b *Broker) Warming() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return !b.warm.Load() && (b.mu.lease == 0 || b.Supported())
}

func (b *Broker) monitor() {
	var next <-chan time.Time
	var interval time.Duration
	for tick := false; ; {
		// Peers count each other's heartbeats in ticks, so all tick alike.
		every := nodetimeout.InCluster(b.opt.Map(), b.opt.NodeTimeout).Shortest / ticksInTimeout
		if b.checkPeers(tick) && (next == nil || every < interval) {
			next, interval = time.After(every), every
		}
		select {
		case <-b.opt.Context.Done():
			return
		case <-b.kick:
			tick = false
		case <-next:
			tick, next = true, nil
		}
	}
}

// checkPeers applies map changes and timeouts, and reports whether further ticks are needed.
func (b *Broker) checkPeers(tick bool) (busy bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.applyMap() {
		return false
	}
	if tick {
		b.mu.ticks++
	}
	for _, s := range b.mu.sources {
		busy = b.checkSource(s, tick) || busy
	}
	for _, l := range b.mu.listeners {
		busy = b.checkListener(l, tick) || busy
	}
	for id, ticks := range b.mu.awaited {
		if tick {
			b.mu.awaited[id]++
		}
		if !b.shouldAwait(id, ticks) {
			delete(b.mu.awaited, id)
		}
	}
	if len(b.mu.awaited) == 0 && !b.warm.Swap(true) {
		b.opt.Warmed()
		b.wakeAll()
	}
	return busy || len(b.mu.awaited) > 0
}

// applyMap adds and removes sources to match the cluster map. It returns false until this node is a member and all
// nodes support the protocol. The caller must hold b.mu.
func (b *Broker) applyMap() bool {
	m, first := b.opt.Map(), b.mu.m == nil
	if first && (!b.Supported() || m.IndexOf(b.opt.Self) == ring.None) {
		return false
	}
	if m == b.mu.m {
		return true
	}
	timeouts := nodetimeout.InCluster(m, b.opt.NodeTimeout)
	b.mu.m, b.mu.dropTicks = m, int(timeoutTicks*timeouts.Longest/timeouts.Shortest)
	for id, s := range b.mu.sources {
		if m.IndexOf(id) == ring.None {
			s.ch.Close()
			delete(b.mu.sources, id)
		}
	}
	var added []*source
	for i := range m.Nodes {
		id := m.Nodes[i].ID
		if id == b.opt.Self {
			continue
		}
		if b.mu.sources[id] == nil {
			b.mu.sources[id] = newSource(b, id)
			added = append(added, b.mu.sources[id])
		}
		b.mu.sources[id].ch.SetAddr(m.Nodes[i].Bus)
	}
	sources := slices.Collect(maps.Values(b.mu.sources))
	b.sources.Store(&sources) // publish before they connect, so that they miss no subscription update
	for _, s := range added {
		b.opt.Go(func() { s.ch.Run(s.serve) })
	}
	if first {
		b.awaitAll()
	} else if clock.Mono()-b.mu.activeSince < timeouts.Longest*timeoutTicks/ticksInTimeout {
		for _, s := range added { // this node's first map may have been stale
			b.mu.awaited[s.id] = 0
			b.warm.Store(false)
		}
	}
	b.wakeLoops()
	return true
}

// awaitAll pauses publishers until every other node has sent its subscriptions. The caller must hold b.mu.
func (b *Broker) awaitAll() {
	b.mu.awaited, b.mu.activeSince = map[ring.NodeID]int{}, clock.Mono()
	for id := range b.mu.sources {
		b.mu.awaited[id] = 0
	}
	b.warm.Store(false)
}

// shouldAwait reports whether to keep waiting for a node's subscriptions. The caller must hold b.mu.
func (b *Broker) shouldAwait(id ring.NodeID, ticks int) bool {
	if l := b.mu.listeners[id]; l != nil {
		l.out.Lock()
		defer l.out.Unlock()
		if l.out.conn != nil { // no timeout here: sending many subscriptions takes long
			return !l.synced
		}
	}
	return ticks < b.mu.dropTicks && !b.isGone(id)
}

// isGone reports whether a node has been removed, refuses connections or is down. The caller must hold b.mu.
func (b *Broker) isGone(id ring.NodeID) bool {
	s := b.mu.sources[id]
	return s == nil || s.refused.Load() || b.opt.Down(id)
}

// shouldDrop reports whether to drop a peer after the given ticks of silence. The caller must hold b.mu.
func (b *Broker) shouldDrop(id ring.NodeID, connected bool, silentTicks int32) bool {
	return int(silentTicks) >= b.mu.dropTicks || (!connected || silentTicks >= downTicks) && b.isGone(id)
}

func (b *Broker) checkSource(s *source, tick bool) (busy bool) {
	if s.dropped.Load() {
		return false
	}
	if s.streaming.Load() && b.self.subs.Load() == 0 && s.synced.Load() >= b.syncs.Load() {
		s.silentTicks.Store(0)
		return false
	}
	if tick {
		s.countTick()
	}
	if tick && b.mu.ticks%heartbeatTicks == 0 {
		s.sync()
	}
	s.out.Lock()
	defer s.out.Unlock()
	if !b.shouldDrop(s.id, s.out.conn != nil, s.silentTicks.Load()) {
		return true
	}
	s.disconnect()
	s.dropped.Store(true)
	b.wakeLoops()
	return false
}

func (b *Broker) checkListener(l *listener, tick bool) (busy bool) {
	l.out.Lock()
	connected := l.out.conn != nil
	quiet := connected && l.synced && l.subs.Load() == 0 && l.out.len() == 0
	if tick && connected && !quiet && (l.subsChanged || !l.synced) {
		// Send a heartbeat: the peer's sync may be queued behind millions of subscriptions, and would time out.
		l.sendSynced(Stamp{})
	}
	l.out.Unlock()
	switch {
	case quiet:
		l.silentTicks.Store(0)
		return false
	case tick:
		l.silentTicks.Add(1)
	}
	if !l.dropped.Load() && !b.shouldDrop(l.id, connected, l.silentTicks.Load()) {
		return true
	}
	if !l.dropped.Load() && l.subs.Load() > 0 && !b.isGone(l.id) {
		b.logEventLoss(l.id, "the node is unresponsive")
	}
	b.removeListener(l)
	return false
}

// removeListener drops l and sweeps its subscriptions in the background. The caller must hold b.mu.
func (b *Broker) removeListener(l *listener) {
	l.out.Lock()
	l.drop()
	l.out.Unlock()
	delete(b.mu.listeners, l.id)
	b.publishListeners()
	b.opt.Go(func() { b.subs.sweep(l, math.MaxUint32) })
}

func (b *Broker) publishListeners() {
	listeners := slices.Collect(maps.Values(b.mu.listeners))
	b.listeners.Store(&listeners)
}

// wakeAll makes all loops retry the requests that wait for Ready.
func (b *Broker) wakeAll() {
	for _, l := range b.loops {
		l.retry.Store(true)
		l.wake()
	}
}
