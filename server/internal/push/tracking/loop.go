package tracking

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// Clients holds the tracking clients of one event loop. Only that loop's goroutine may use it.
type Clients struct {
	tracker *Tracker
	events  *broker.Loop
	m       *ring.Map
	leased  bool

	origin               uint64 // identifies this loop in its short-lived write IDs
	reader, stickyReader []byte // this node's name in tracking requests, without and with NOLOOP

	clients   map[*Client]struct{}
	targets   map[string]*target // by decimal client ID
	keys      keyTable
	prefixes  prefixes
	holding   []*Client // clients with held invalidations
	unsynced  int       // subscription changes that other nodes have not confirmed
	published Counts    // this loop's contribution to Tracker.Counts

	work       int    // estimated nanoseconds not yet charged to the budget
	named, out []byte // scratch: an encoded key list, and an encoded message
}

// Costs of sending invalidations, in estimated nanoseconds.
const (
	pushCost     = 500
	lookupCost   = 50
	bytesPerNano = 2
)

// AddLoop initializes l for an event loop. origin identifies that loop in the IDs of the writes that it forwards,
// except blocking and large ones. All loops must be added before any has a client.
func (t *Tracker) AddLoop(l *Clients, events *broker.Loop, origin uint64) {
	t.loops++
	l.tracker, l.events, l.origin, l.reader, l.stickyReader = t, events, origin, readerName(t.self, 0), readerName(t.self, origin)
	l.clients, l.targets, l.keys.tracker = map[*Client]struct{}{}, map[string]*target{}, t
	events.SetConsumer(l, broker.Change, broker.Tracked)
}

// On enables tracking for a session, or changes its mode. c is the result of the previous call, or nil. An error is
// meant as the client's reply, and leaves everything unchanged.
func (cs *Clients) On(conn Conn, c *Client, m Mode) (*Client, error) {
	if err := m.check(c); err != nil {
		return c, err
	}
	more := m.Prefixes
	if m.Bcast && len(more) == 0 {
		more = []string{""}
	}
	for _, prefix := range more {
		if err := cs.tracker.broker.Admit(broker.Change, []byte(patternsOf(prefix)[0])); err != nil {
			return c, err
		}
	}
	if c == nil {
		c = &Client{conn: conn}
		if cs.clients[c] = struct{}{}; len(cs.clients) == 1 {
			cs.subscribe(broker.Tracked, "")
		}
	}
	m.Prefixes = c.Prefixes
	c.Mode, c.Broken = m, false
	for _, prefix := range more {
		cs.addPrefix(c, prefix)
	}
	cs.publishCounts()
	return c, nil
}

func (cs *Clients) subscribe(kind broker.Kind, name string) {
	cs.events.AddSubscribers(kind, name, 1)
	cs.subscriptionsChanged()
}

// subscriptionsChanged makes AfterSync wait until all nodes know the current subscriptions.
func (cs *Clients) subscriptionsChanged() {
	cs.unsynced++
	cs.events.AfterSync(func() { cs.unsynced-- })
}

// AfterSync calls do, possibly synchronously, once all nodes know this loop's tracking subscriptions.
func (cs *Clients) AfterSync(do func()) {
	if cs.unsynced == 0 {
		do()
	} else {
		cs.events.AfterSync(do)
	}
}

// Off disables tracking for c without sending an invalidation.
func (cs *Clients) Off(c *Client) {
	if cs.removePrefixes(c); len(c.Prefixes) > 0 {
		cs.subscriptionsChanged() // or old events could still be in flight when the client re-enables tracking
	}
	c.conn, c.Prefixes, c.writes, c.blockingKeys = nil, nil, nil, nil
	if delete(cs.clients, c); len(cs.clients) == 0 {
		cs.keys.dropAll()
		cs.events.AddSubscribers(broker.Tracked, "", -1)
	}
	cs.publishCounts()
}

// InvalidateAll invalidates c's whole cache, unless c has turned tracking off.
func (cs *Clients) InvalidateAll(c *Client) {
	if c.conn != nil {
		cs.invalidateAll(c)
	}
}

// reset clears the key table, and invalidates everything for clients that had keys or for which also is true.
func (cs *Clients) reset(also func(*Client) bool) {
	for c := range cs.clients {
		if also(c) || cs.keys.holds(c) {
			cs.invalidateAll(c)
		}
	}
	cs.keys.dropAll()
}

func allClients(*Client) bool { return true }

// Consume implements [broker.Consumer].
func (cs *Clients) Consume(ev *broker.Event, budget *int) (accepted bool) {
	accepted, cs.work = true, lookupCost
	switch ev.Kind {
	case broker.Change:
		accepted = cs.prefixes.collect(ev)
	case broker.Tracked:
		cs.handleTracked(ev)
	case broker.StreamLost, broker.StreamRestored:
		cs.streamChanged(ring.NodeID(ev.Name), ev.Kind == broker.StreamLost)
	default:
	}
	*budget -= cs.work
	return accepted
}

func (cs *Clients) handleTracked(ev *broker.Event) {
	if len(ev.Body) == 0 {
		return
	}
	switch tag := ev.Body[0]; tag {
	case tagEnded, tagKept:
		by := ev.Stamp
		if tag == tagEnded {
			by = broker.Stamp{}
		}
		if k := cs.keys.find(ring.SlotOf(ev.Name), string(ev.Name)); k != nil {
			cs.changed(k, by)
		}
	case tagAll:
		cs.reset(func(c *Client) bool { return c.isNewFlush(ev.Stamp.Origin) })
	case tagRedirected:
		cs.invalidateTarget(cs.targets[string(ev.Name)], ev.Body[1:])
	}
}

// Flush implements [broker.Consumer].
func (cs *Clients) Flush(budget *int) bool {
	p := &cs.prefixes
	for len(p.due) > 0 {
		if *budget <= 0 {
			return false
		}
		g := p.due[0]
		p.due[0], p.due, cs.work = nil, p.due[1:], 0
		cs.broadcast(g)
		*budget -= cs.work
	}
	p.bytes = 0
	return true
}

// mayTrackKeysOf reports whether the table may hold keys of a node. Keys in its former slots are already invalidated.
func (cs *Clients) mayTrackKeysOf(node ring.NodeID) bool {
	at := cs.m.IndexOf(node)
	return len(cs.clients) > 0 && (node == cs.tracker.self || at != ring.None && slices.ContainsFunc(cs.m.Slots[:], func(s ring.Slot) bool { return s.Primary == at }))
}

// streamChanged handles the end or restart of a node's event stream. BCAST clients are invalidated both times, as they
// may have read on other connections in between. Even a node without slots may have lost its last events.
func (cs *Clients) streamChanged(node ring.NodeID, ended bool) {
	if cs.invalidateTargetsOf(node); cs.mayTrackKeysOf(node) {
		cs.reset(func(c *Client) bool { return ended || c.Bcast })
	} else {
		cs.invalidateBcastClients()
	}
}

func (cs *Clients) invalidateBcastClients() {
	for c := range cs.clients {
		if c.Bcast {
			cs.invalidateAll(c)
		}
	}
}

// maxMoved is how many keys of moved slots one map change invalidates individually. More invalidate everything.
const maxMoved = 8192

// SetMap switches to a new cluster map, and invalidates the keys of slots whose primary changed. A new primary does not
// know who has read them, and after a failover it may also lack the last writes.
func (cs *Clients) SetMap(m *ring.Map) {
	old := cs.m
	if cs.m = m; len(cs.clients) == 0 || old == nil {
		return
	}
	var moved []*Key
	streamDown := false
	changed, _ := m.Since(old.Epoch)
	for slot := range changed.All() {
		was, now := &old.Slots[slot], &m.Slots[slot]
		switch {
		case was.Epoch == now.Epoch:
			continue
		case was.Next == ring.None || now.Primary == ring.None || now.Fresh || old.ID(was.Next) != m.ID(now.Primary) || len(moved) > maxMoved:
			cs.reset(allClients)
			return
		case cs.keys.slots != nil && len(cs.keys.slots[slot].m) > maxMoved:
			cs.reset(allClients)
			return
		case cs.keys.slots != nil:
			for _, k := range cs.keys.slots[slot].m {
				moved = append(moved, k)
			}
		}
		streamDown = streamDown || !cs.tracker.broker.StreamsFrom(m.ID(now.Primary)) || was.Primary != ring.None && !cs.tracker.broker.StreamsFrom(old.ID(was.Primary))
	}
	for _, k := range moved {
		cs.changed(k, broker.Stamp{})
	}
	if streamDown {
		cs.invalidateBcastClients()
	}
}

// Work runs at the end of a batch, and reports whether it must run again soon. now is monotonic time, leased says
// whether the node has a lease, and limit is tracking-table-max-keys.
func (cs *Clients) Work(now time.Duration, leased bool, limit int) (more bool) {
	leaseLost := cs.leased && !leased
	if cs.leased = leased; len(cs.clients)+len(cs.holding) == 0 {
		return false
	}
	if leaseLost { // slots may now fail over without this node noticing
		cs.reset(allClients)
	}
	more = !cs.evict(limit)
	cs.release(now)
	cs.publishCounts()
	return more
}

// publishCounts updates this loop's contribution to Tracker.Counts.
func (cs *Clients) publishCounts() {
	now := Counts{int64(len(cs.clients)), int64(cs.keys.count), int64(cs.keys.items), int64(len(cs.prefixes.groups))}
	if now == cs.published {
		return
	}
	cs.tracker.clients.Add(now.Clients - cs.published.Clients)
	cs.tracker.keys.Add(now.Keys - cs.published.Keys)
	cs.tracker.items.Add(now.Items - cs.published.Items)
	cs.tracker.prefixes.Add(now.Prefixes - cs.published.Prefixes)
	cs.published = now
}
