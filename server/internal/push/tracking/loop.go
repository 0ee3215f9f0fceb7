package tracking

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// Clients holds the tracking clients of one event loop. Only that loop's goroutine may use it.
type Clients struct {
	n      *Tracker
	news   *broker.Loop
	m      *ring.Map
	leased bool

	origin               uint64 // origin in the write IDs of this loop's short writes
	reader, stickyReader []byte // this node's name in marks, without and with NOLOOP

	clients  map[*Client]struct{}
	targets  map[string]*target // by decimal client ID
	keys     keys
	prefixes prefixes
	holding  []*Client // clients with held invalidations
	unknown  int       // subscription changes that other nodes have not confirmed
	shown    Counts    // this loop's contribution to Tracker.Counts

	work       int    // estimated nanoseconds not yet charged to the budget
	named, out []byte // scratch
}

// Costs of sending invalidations, in estimated nanoseconds.
const (
	pushCost     = 500
	lookupCost   = 50
	bytesPerNano = 2
)

// AddLoop initializes l for an event loop. origin is the write ID origin of the short writes that the loop forwards.
// All loops must be added before any has a client.
func (n *Tracker) AddLoop(l *Clients, nl *broker.Loop, origin uint64) {
	n.loops++
	l.n, l.news, l.origin, l.reader, l.stickyReader = n, nl, origin, readerName(n.self, 0), readerName(n.self, origin)
	l.clients, l.targets = map[*Client]struct{}{}, map[string]*target{}
	nl.SetAudience(l, broker.Change, broker.Tracked)
}

// On enables tracking for a session, or changes its mode. c is the result of the previous call, or nil. An error is
// meant as the client's reply, and leaves everything unchanged.
func (l *Clients) On(conn Conn, c *Client, m Mode) (*Client, error) {
	if err := m.check(c); err != nil {
		return c, err
	}
	more := m.Prefixes
	if m.Bcast && len(more) == 0 {
		more = []string{""}
	}
	for _, prefix := range more {
		if err := l.n.news.Admit(broker.Change, []byte(patternsOf(prefix)[0])); err != nil {
			return c, err
		}
	}
	if c == nil {
		c = &Client{conn: conn}
		if l.clients[c] = struct{}{}; len(l.clients) == 1 {
			l.wish(broker.Tracked, "")
		}
	}
	m.Prefixes = c.Prefixes
	c.Mode, c.Broken = m, false
	for _, prefix := range more {
		l.want(c, prefix)
	}
	l.show()
	return c, nil
}

func (l *Clients) wish(kind broker.Kind, name string) {
	l.news.Want(kind, name, 1)
	l.changedWishes()
}

// subscriptionsChanged makes AfterSync wait until all nodes know the current subscriptions.
func (l *Clients) changedWishes() {
	l.unknown++
	l.news.WhenKnown(func() { l.unknown-- })
}

// AfterSync calls do, possibly synchronously, once all nodes know this loop's tracking subscriptions.
func (l *Clients) WhenKnown(do func()) {
	if l.unknown == 0 {
		do()
	} else {
		l.news.WhenKnown(do)
	}
}

// Off disables tracking for c without sending an invalidation.
func (l *Clients) Off(c *Client) {
	if l.unwant(c); len(c.Prefixes) > 0 {
		l.changedWishes() // or old events could still be in flight when the client re-enables tracking
	}
	c.conn, c.Prefixes, c.writes, c.awaited = nil, nil, nil, nil
	if delete(l.clients, c); len(l.clients) == 0 {
		l.keys.dropAll()
		l.news.Want(broker.Tracked, "", -1)
	}
	l.show()
}

// InvalidateAll invalidates c's whole cache, unless c has turned tracking off.
func (l *Clients) Forget(c *Client) {
	if c.conn != nil {
		l.tellAll(c)
	}
}

// reset clears the key table, and invalidates everything for clients that had keys or for which also is true.
func (l *Clients) forget(also func(*Client) bool) {
	for c := range l.clients {
		if also(c) || l.keys.holds(c) {
			l.tellAll(c)
		}
	}
	l.keys.dropAll()
}

func everybody(*Client) bool { return true }

// Consume implements [broker.Consumer].
func (l *Clients) Hear(it *broker.Item, budget *int) (taken bool) {
	taken, l.work = true, lookupCost
	switch it.Kind {
	case broker.Change:
		taken = l.prefixes.collect(it)
	case broker.Tracked:
		l.hearTracked(it)
	case broker.Lost, broker.Back:
		l.missed(ring.NodeID(it.Name), it.Kind == broker.Lost)
	default:
	}
	*budget -= l.work
	return taken
}

func (l *Clients) hearTracked(it *broker.Item) {
	if len(it.Body) == 0 {
		return
	}
	switch tag := it.Body[0]; tag {
	case tagEnded, tagKept:
		by := it.Stamp
		if tag == tagEnded {
			by = broker.Stamp{}
		}
		if k := l.keys.find(ring.SlotOf(it.Name), string(it.Name)); k != nil {
			l.changed(k, by)
		}
	case tagAll:
		l.forget(func(c *Client) bool { return c.isNewFlush(it.Stamp.Origin) })
	case tagRedirected:
		l.tellTarget(l.targets[string(it.Name)], it.Body[1:])
	}
}

// Flush implements [broker.Consumer].
func (l *Clients) Flush(budget *int) bool {
	p := &l.prefixes
	for len(p.due) > 0 {
		if *budget <= 0 {
			return false
		}
		g := p.due[0]
		p.due[0], p.due, l.work = nil, p.due[1:], 0
		l.broadcast(g)
		*budget -= l.work
	}
	p.bytes = 0
	return true
}

// mayTrackKeysOf reports whether the table may hold keys of a node. Keys in its former slots are already invalidated.
func (l *Clients) matters(node ring.NodeID) bool {
	at := l.m.IndexOf(node)
	return len(l.clients) > 0 && (node == l.n.self || at != ring.None && slices.ContainsFunc(l.m.Slots[:], func(s ring.Slot) bool { return s.Primary == at }))
}

// streamChanged handles the end or restart of a node's event stream. BCAST clients are invalidated both times, since
// they may have read on other connections in between. That includes a node without slots, whose last events may be
// lost.
func (l *Clients) missed(node ring.NodeID, ended bool) {
	if l.forgetFrom(node); l.matters(node) {
		l.forget(func(c *Client) bool { return ended || c.Bcast })
	} else {
		l.forgetPrefixes()
	}
}

func (l *Clients) forgetPrefixes() {
	for c := range l.clients {
		if c.Bcast {
			l.tellAll(c)
		}
	}
}

// maxMoved is how many keys of moved slots one map change invalidates individually. More invalidate everything.
const maxMoved = 8192

// SetMap switches to a new cluster map, and invalidates the keys of slots whose primary changed. A new primary has no
// marks, and after a failover it may also lack the last writes.
func (l *Clients) Follow(m *ring.Map) {
	old := l.m
	if l.m = m; len(l.clients) == 0 || old == nil {
		return
	}
	var moved []*Key
	unheard := false
	changed, _ := m.Since(old.Epoch)
	for slot := range changed.All() {
		was, now := &old.Slots[slot], &m.Slots[slot]
		switch {
		case was.Epoch == now.Epoch:
			continue
		case was.Next == ring.None || now.Primary == ring.None || now.Fresh || old.ID(was.Next) != m.ID(now.Primary) || len(moved) > maxMoved:
			l.forget(everybody)
			return
		case l.keys.slots != nil && len(l.keys.slots[slot]) > maxMoved:
			l.forget(everybody)
			return
		case l.keys.slots != nil:
			for _, k := range l.keys.slots[slot] {
				moved = append(moved, k)
			}
		}
		unheard = unheard || !l.n.news.Hears(m.ID(now.Primary)) || was.Primary != ring.None && !l.n.news.Hears(old.ID(was.Primary))
	}
	for _, k := range moved {
		l.changed(k, broker.Stamp{})
	}
	if unheard {
		l.forgetPrefixes()
	}
}

// Work runs at the end of a batch, and reports whether it must run again soon. now is monotonic time, leased says
// whether the node has a lease, and limit is tracking-table-max-keys.
func (l *Clients) Work(now time.Duration, leased bool, limit int) (more bool) {
	lapsed := l.leased && !leased
	if l.leased = leased; len(l.clients)+len(l.holding) == 0 {
		return false
	}
	if lapsed { // slots may now fail over without this node noticing
		l.forget(everybody)
	}
	more = !l.evict(limit)
	l.release(now)
	l.show()
	return more
}

// publishCounts updates this loop's contribution to Tracker.Counts.
func (l *Clients) show() {
	now := Counts{int64(len(l.clients)), int64(l.keys.count), int64(l.keys.items), int64(len(l.prefixes.groups))}
	if now == l.shown {
		return
	}
	l.n.clients.Add(now.Clients - l.shown.Clients)
	l.n.keys.Add(now.Keys - l.shown.Keys)
	l.n.items.Add(now.Items - l.shown.Items)
	l.n.prefixes.Add(now.Prefixes - l.shown.Prefixes)
	l.shown = now
}
