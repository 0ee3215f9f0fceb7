package tracking

import (
	"slices"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// Clients has the clients of one event loop that track. Only that loop's goroutine may use it.
type Clients struct {
	n      *Tracker
	news   *broker.Loop
	m      *ring.Map
	leased bool

	origin               uint64 // of the ids that short writes of this loop get
	reader, stickyReader []byte // how marks name this node, without and with NOLOOP

	clients  map[*Client]struct{}
	targets  map[string]*target // by their ids in decimal
	keys     keys
	prefixes prefixes
	holding  []*Client // that have something held
	unknown  int       // wishes that other nodes may not know yet
	shown    Counts    // this loop's part in those of the node

	work       int    // done since the budget was last charged, in about nanoseconds
	named, out []byte // scratch
}

// What telling costs, in about nanoseconds.
const (
	pushCost     = 500
	lookupCost   = 50
	bytesPerNano = 2
)

// AddLoop begins an event loop's part. origin is in the ids of the short writes that it sends to other nodes. All loops are added before any has a client.
func (n *Tracker) AddLoop(l *Clients, nl *broker.Loop, origin uint64) {
	n.loops++
	l.n, l.news, l.origin, l.reader, l.stickyReader = n, nl, origin, readerName(n.self, 0), readerName(n.self, origin)
	l.clients, l.targets = map[*Client]struct{}{}, map[string]*target{}
	nl.SetAudience(l, broker.Change, broker.Tracked)
}

// On turns tracking on for a session, or changes its mode. c is what the last call has returned, or nil. The error is for the client; then nothing has changed.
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

// wish has the other nodes send what a name stands for.
func (l *Clients) wish(kind broker.Kind, name string) {
	l.news.Want(kind, name, 1)
	l.changedWishes()
}

// changedWishes has WhenKnown wait for the wishes as they are now.
func (l *Clients) changedWishes() {
	l.unknown++
	l.news.WhenKnown(func() { l.unknown-- })
}

// WhenKnown calls a function when all nodes know what the clients of this loop track. That may be at once.
func (l *Clients) WhenKnown(do func()) {
	if l.unknown == 0 {
		do()
	} else {
		l.news.WhenKnown(do)
	}
}

// Off ends the tracking of a client without a word.
func (l *Clients) Off(c *Client) {
	if l.unwant(c); len(c.Prefixes) > 0 {
		l.changedWishes() // else changes could still be on their way when the client begins to track again
	}
	c.conn, c.Prefixes, c.writes, c.awaited = nil, nil, nil, nil
	if delete(l.clients, c); len(l.clients) == 0 {
		l.keys.dropAll()
		l.news.Want(broker.Tracked, "", -1)
	}
	l.show()
}

// Forget tells a client to forget everything, unless it has ended its tracking.
func (l *Clients) Forget(c *Client) {
	if c.conn != nil {
		l.tellAll(c)
	}
}

// forget drops all keys, and tells the clients that have had some. It also tells those that also picks.
func (l *Clients) forget(also func(*Client) bool) {
	for c := range l.clients {
		if also(c) || l.keys.holds(c) {
			l.tellAll(c)
		}
	}
	l.keys.dropAll()
}

func everybody(*Client) bool { return true }

// Hear implements news.Audience.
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

// Flush implements news.Audience.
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

// matters reports whether items of a node may have been about keys in the table. Those of the slots that it has given away have been forgotten.
func (l *Clients) matters(node ring.NodeID) bool {
	at := l.m.IndexOf(node)
	return len(l.clients) > 0 && (node == l.n.self || at != ring.None && slices.ContainsFunc(l.m.Slots[:], func(s ring.Slot) bool { return s.Primary == at }))
}

// missed follows the end of the stream from a node, or with a new stream its start. Clients with BCAST may have read by other connections in between.
// They are also told if the node has no slots any more, because its last items may not have come.
func (l *Clients) missed(node ring.NodeID, ended bool) {
	if l.forgetFrom(node); l.matters(node) {
		l.forget(func(c *Client) bool { return ended || c.Bcast })
	} else {
		l.forgetPrefixes()
	}
}

// forgetPrefixes tells the clients with BCAST to forget everything.
func (l *Clients) forgetPrefixes() {
	for c := range l.clients {
		if c.Bcast {
			l.tellAll(c)
		}
	}
}

// maxMoved is how many keys clients are told of one by one when their slots have been handed over by one map. Beyond it they are told to forget everything.
const maxMoved = 8192

// Follow goes by a map from now on. The new primary of a slot has no marks. After a failover it may also lack the last writes.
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

// Work ends a batch. now is monotonic, leased says whether the node has its lease, and limit is tracking-table-max-keys. It reports whether it has to be called again soon.
func (l *Clients) Work(now time.Duration, leased bool, limit int) (more bool) {
	lapsed := l.leased && !leased
	if l.leased = leased; len(l.clients)+len(l.holding) == 0 {
		return false
	}
	if lapsed { // slots may get other primaries, and this node does not hear of it
		l.forget(everybody)
	}
	more = !l.evict(limit)
	l.release(now)
	l.show()
	return more
}

// show adds what has changed to the counts of the node.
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
