package tracking

import (
	"iter"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/storage/overhead"
)

// keyTable records which clients of a loop have read which keys. Clients that turn tracking off are removed lazily.
type keyTable struct {
	tracker    *Tracker
	slots      []nameMap[*Key] // nil while there is no key
	count      int
	bytes      int    // memory of the entries
	items      int    // pairs of a key and a client
	generation uint64 // incremented whenever the table is cleared
	next       uint16 // the slot from which keys are evicted next
}

// Key is a key that clients of one loop have read.
type Key struct {
	name   string
	slot   uint16
	state  markState
	sticky bool // the primary keeps tracking the key after a NOLOOP client's own write

	first   *Client
	others  map[*Client]struct{} // nil for most keys
	pruneAt int                  // size of others at which clients that no longer track are removed
}

type markState uint8

const (
	unmarked markState = iota
	marking            // the request to track the key is in flight to its primary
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

func (k *Key) hasNoReaders() bool { return k.first == nil && len(k.others) == 0 }

// Marked reports whether the key's primary has answered the request to track it.
func (k *Key) Marked() bool { return k.state == marked }

func (t *keyTable) find(slot uint16, name string) *Key {
	if t.slots == nil {
		return nil
	}
	return t.slots[slot].m[name]
}

// Read records that c is about to read a key. It returns nil for a BCAST client, or if the key is too long to track,
// or if the memory for it is lacking.
func (cs *Clients) Read(c *Client, name string, slot uint16) *Key {
	t := &cs.keys
	if c.Bcast || len(name) > MaxKey {
		return nil
	}
	k := t.find(slot, name)
	switch {
	case k != nil && k.has(c):
		return k
	case cs.tracker.overdrawn():
		return nil
	case k == nil:
		k = t.insert(slot, name)
	}
	t.add(k, c)
	return k
}

// insert adds a key without readers.
func (t *keyTable) insert(slot uint16, name string) *Key {
	if t.slots == nil {
		t.slots = make([]nameMap[*Key], ring.Slots)
	}
	k := &Key{name: name, slot: slot}
	t.slots[slot].put(name, k)
	t.count++
	t.charge(t.costOf(k))
	return k
}

// costOf returns the memory of a key in the table, without its readers. A slot's only key pays for the slot's map.
func (t *keyTable) costOf(k *Key) int {
	n := keyBytes + overhead.StringBytes(len(k.name))
	if len(t.slots[k.slot].m) == 1 {
		n += slotMapBytes
	}
	if k.others != nil {
		n += othersBytes
	}
	return n
}

func (t *keyTable) add(k *Key, c *Client) {
	if c.generation != t.generation {
		c.generation, c.keys = t.generation, 0
	}
	c.keys++
	t.items++
	if len(k.others) >= k.pruneAt {
		for r := range k.readers() {
			if r.conn == nil {
				t.remove(k, r)
			}
		}
		k.pruneAt = 2 * len(k.others)
	}
	switch {
	case k.first == nil:
		k.first = c
	case k.others == nil:
		k.others = map[*Client]struct{}{c: {}}
		t.charge(othersBytes + itemBytes)
	default:
		k.others[c] = struct{}{}
		t.charge(itemBytes)
	}
}

func (t *keyTable) remove(k *Key, c *Client) {
	if k.first == c {
		k.first = nil
	} else {
		delete(k.others, c)
		t.charge(-itemBytes)
	}
	c.keys--
	t.items--
}

// NeedsMark returns the name under which k's primary must be asked to track it for c, or nil if it has been asked.
func (cs *Clients) NeedsMark(c *Client, k *Key) (by []byte) {
	switch {
	case c.NoLoop && !k.sticky:
		return cs.stickyReader
	case k.state == unmarked:
		return cs.reader
	}
	return nil
}

// MarkSent records that the primary was asked to track k for c. Its reply may already have arrived.
func (k *Key) MarkSent(c *Client) { k.state, k.sticky = max(k.state, marking), k.sticky || c.NoLoop }

// MarkDone handles the primary's reply to the request to track k. If the request failed, the key is invalidated.
func (cs *Clients) MarkDone(k *Key, ok bool) {
	if k.state = marked; !ok && cs.keys.find(k.slot, k.name) == k {
		cs.changed(k, broker.Stamp{})
	}
}

// AfterRead is called once a read has been forwarded or answered. If a change of the key could go unnoticed, it
// invalidates the key right after the reply.
func (cs *Clients) AfterRead(c *Client, name string, slot uint16, leased bool) {
	c.flushes = c.flushes[:0]
	primary := cs.m.Slots[slot].Primary
	streaming := leased && primary != ring.None && cs.tracker.broker.StreamsFrom(cs.m.ID(primary))
	switch k := cs.keys.find(slot, name); {
	case c.Bcast && streaming:
	case k == nil || !k.has(c):
		cs.invalidateKey(c, name)
	case !streaming:
		cs.changed(k, broker.Stamp{})
	}
}

// AfterRemoteWrite is called when c writes a key on another node, or from its backlog. If c has read the key, it gets
// the invalidation right after the reply, since the primary's event could arrive later.
func (cs *Clients) AfterRemoteWrite(c *Client, name string, slot uint16) {
	if k := cs.keys.find(slot, name); k != nil && k.has(c) {
		cs.keys.remove(k, c)
		cs.keys.dropUnread(k)
		cs.invalidateKey(c, name)
	}
}

// changed invalidates k for its readers and untracks them. by is the writer if the primary still tracks k, or zero.
func (cs *Clients) changed(k *Key, by broker.Stamp) {
	for c := range k.readers() {
		if c.conn != nil && cs.isOwnWrite(c, by) {
			continue
		}
		if cs.keys.remove(k, c); c.conn != nil {
			cs.invalidateKey(c, k.name)
		}
	}
	cs.keys.dropUnread(k)
}

func (t *keyTable) dropUnread(k *Key) {
	if !k.hasNoReaders() || t.find(k.slot, k.name) != k {
		return
	}
	t.charge(-t.costOf(k))
	t.slots[k.slot].remove(k.name)
	t.count--
}

// dropAll clears the table without sending invalidations.
func (t *keyTable) dropAll() {
	t.charge(-t.bytes)
	*t = keyTable{tracker: t.tracker, generation: t.generation + 1}
}

// holds reports whether a client has keys in the table.
func (t *keyTable) holds(c *Client) bool { return c.generation == t.generation && c.keys > 0 }

// tooMany reports whether this loop has to evict keys: the node has too many, and the loop has more than its share.
func (cs *Clients) tooMany(limit int) bool {
	t, n := &cs.keys, cs.tracker
	if t.count == 0 {
		return false
	}
	if budget := n.halfBudget(); n.tableBytes.Load() > budget && int64(t.bytes) > budget/int64(n.loops) {
		return true
	}
	share := limit / n.loops
	overShare := t.count > share && int(n.keys.Load()-cs.published.Keys)+t.count > limit
	return limit > 0 && (overShare || t.items/itemsPerKey > max(share, evictStep))
}

// evict invalidates up to evictStep keys while the table is over its limit, and reports whether it is done.
func (cs *Clients) evict(limit int) bool {
	t := &cs.keys
	for range evictStep {
		if !cs.tooMany(limit) {
			return true
		}
		for t.next = (t.next + 1) % ring.Slots; len(t.slots[t.next].m) == 0; {
			t.next = (t.next + 1) % ring.Slots
		}
		for _, k := range t.slots[t.next].m {
			cs.changed(k, broker.Stamp{})
			break
		}
	}
	return false
}
