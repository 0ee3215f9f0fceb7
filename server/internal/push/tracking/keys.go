package tracking

import (
	"iter"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// keyTable records which clients of a loop have read which keys. Clients that turn tracking off are removed lazily.
type keys struct {
	slots        []map[string]*Key // nil while there is no key
	count, bytes int
	items        int    // pairs of a key and a client
	round        uint64 // incremented whenever the table is cleared
	next         uint16 // the slot from which keys are evicted next
}

// Key is a key that clients of one loop have read.
type Key struct {
	name   string
	slot   uint16
	state  markState
	sticks bool // marked for a NOLOOP client, whose own writes do not clear the mark

	first  *Client
	others map[*Client]struct{} // nil for most keys
	tidyAt int                  // size of others at which clients that no longer track are removed
}

type markState uint8

const (
	unmarked markState = iota
	marking            // the mark request is in flight
	marked
)

const (
	// itemsPerKey is the average number of readers per key that a full table may have.
	itemsPerKey = 16
	// evictStep is how many keys a batch evicts at most.
	evictStep = 1024
)

func (k *Key) has(c *Client) bool {
	if k.first == c {
		return true
	}
	_, ok := k.others[c]
	return ok
}

// readers iterates over the clients that have read the key. The current one may be removed during iteration.
func (k *Key) readers() iter.Seq[*Client] {
	return func(yield func(*Client) bool) {
		if k.first != nil && !yield(k.first) {
			return
		}
		for c := range k.others {
			if !yield(c) {
				return
			}
		}
	}
}

func (k *Key) unread() bool { return k.first == nil && len(k.others) == 0 }

// Marked reports whether the key's primary has acknowledged the mark.
func (k *Key) Marked() bool { return k.state == marked }

func (t *keys) find(slot uint16, name string) *Key {
	if t.slots == nil {
		return nil
	}
	return t.slots[slot][name]
}

// Read records that c is about to read a key. It returns nil for a BCAST client, or if the key is too long to track.
func (l *Clients) Read(c *Client, name string, slot uint16) *Key {
	t := &l.keys
	if c.Bcast || len(name) > MaxKey {
		return nil
	}
	k := t.find(slot, name)
	if k == nil {
		if t.slots == nil {
			t.slots = make([]map[string]*Key, ring.Slots)
		}
		if t.slots[slot] == nil {
			t.slots[slot] = map[string]*Key{}
		}
		k = &Key{name: name, slot: slot}
		t.slots[slot][name] = k
		t.count, t.bytes = t.count+1, t.bytes+len(name)
	}
	if !k.has(c) {
		t.add(k, c)
	}
	return k
}

func (t *keys) add(k *Key, c *Client) {
	if c.table != t.round {
		c.table, c.keys = t.round, 0
	}
	c.keys++
	t.items++
	if len(k.others) >= k.tidyAt {
		for r := range k.readers() {
			if r.conn == nil {
				t.remove(k, r)
			}
		}
		k.tidyAt = 2 * len(k.others)
	}
	switch {
	case k.first == nil:
		k.first = c
	case k.others == nil:
		k.others = map[*Client]struct{}{c: {}}
	default:
		k.others[c] = struct{}{}
	}
}

func (t *keys) remove(k *Key, c *Client) {
	if delete(k.others, c); k.first == c {
		k.first = nil
	}
	c.keys--
	t.items--
}

// NeedsMark returns the reader name for the mark to send before c reads k, or nil if one has been sent already.
func (l *Clients) NeedsMark(c *Client, k *Key) (by []byte) {
	switch {
	case c.NoLoop && !k.sticks:
		return l.stickyReader
	case k.state == unmarked:
		return l.reader
	}
	return nil
}

// MarkSent records that a mark was sent for c. Its reply may already have arrived.
func (k *Key) Marking(c *Client) { k.state, k.sticks = max(k.state, marking), k.sticks || c.NoLoop }

// MarkDone handles the reply to a mark. If the mark failed, the key is invalidated.
func (l *Clients) Answered(k *Key, ok bool) {
	if k.state = marked; !ok && l.keys.find(k.slot, k.name) == k {
		l.changed(k, broker.Stamp{})
	}
}

// AfterRead is called once a read has been forwarded or answered. If a change of the key could go unnoticed, it
// invalidates the key right after the reply.
func (l *Clients) Sent(c *Client, name string, slot uint16, leased bool) {
	c.flushes = c.flushes[:0]
	owner := l.m.Slots[slot].Primary
	heard := leased && owner != ring.None && l.n.news.Hears(l.m.ID(owner))
	switch k := l.keys.find(slot, name); {
	case c.Bcast && heard:
	case k == nil || !k.has(c):
		l.tellKey(c, name)
	case !heard:
		l.changed(k, broker.Stamp{})
	}
}

// AfterRemoteWrite is called when c writes a key on another node. If c has read the key, it gets the invalidation right
// after the reply, since the primary's event could arrive later.
func (l *Clients) Writes(c *Client, name string, slot uint16) {
	if k := l.keys.find(slot, name); k != nil && k.has(c) {
		l.keys.remove(k, c)
		l.keys.dropUnread(k)
		l.tellKey(c, name)
	}
}

// changed invalidates k for its readers and untracks them. by is the writer if the mark was kept, otherwise zero.
func (l *Clients) changed(k *Key, by broker.Stamp) {
	for c := range k.readers() {
		if c.conn != nil && l.spares(c, by) {
			continue
		}
		if l.keys.remove(k, c); c.conn != nil {
			l.tellKey(c, k.name)
		}
	}
	l.keys.dropUnread(k)
}

func (t *keys) dropUnread(k *Key) {
	if !k.unread() || t.find(k.slot, k.name) != k {
		return
	}
	if delete(t.slots[k.slot], k.name); len(t.slots[k.slot]) == 0 {
		t.slots[k.slot] = nil // Go maps never shrink
	}
	t.count, t.bytes = t.count-1, t.bytes-len(k.name)
}

// dropAll clears the table without sending invalidations.
func (t *keys) dropAll() { *t = keys{round: t.round + 1} }

// holds reports whether a client has keys in the table.
func (t *keys) holds(c *Client) bool { return c.table == t.round && c.keys > 0 }

// tooMany reports whether this loop has to evict keys: the node has too many, and the loop has more than its share.
func (l *Clients) tooMany(limit int) bool {
	t, n := &l.keys, l.n
	share := limit / n.loops
	return limit > 0 && (t.count > share && int(n.keys.Load()-l.shown.Keys)+t.count > limit || t.bytes > maxNameBytes/n.loops ||
		t.items/itemsPerKey > max(share, evictStep))
}

// evict invalidates up to evictStep keys while the table is over its limit, and reports whether it is done.
func (l *Clients) evict(limit int) bool {
	t := &l.keys
	for range evictStep {
		if !l.tooMany(limit) {
			return true
		}
		for t.next = (t.next + 1) % ring.Slots; len(t.slots[t.next]) == 0; {
			t.next = (t.next + 1) % ring.Slots
		}
		for _, k := range t.slots[t.next] {
			l.changed(k, broker.Stamp{})
			break
		}
	}
	return false
}
