package broker

import (
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/server/internal/storage/overhead"
)

// table holds the subscriptions of all nodes, including this one.
type table struct {
	seed    maphash.Seed
	stripes [kinds][]stripe     // nil for kinds that cannot be subscribed to
	names   [kinds]atomic.Int64 // number of subscribed names
	local   [kinds]atomic.Int64 // number of names with a subscriber on this node
	bytes   atomic.Int64        // total length of all names
	memory  *overhead.Account

	onOverBudget func(patterns, nameBytes int) // called when patterns exceed their step budget
}

// stripe holds a share of the names of one kind. A full scan locks one stripe at a time.
type stripe struct {
	sync.RWMutex
	topics   map[string]*topic
	patterns *Patterns[*topic] // indexes the same entries; nil unless the names are patterns
}

// topic holds the subscriptions to one name, at most one per node.
type topic struct{ subs []subscription }

type subscription struct {
	node       *listener
	clients    uint32
	generation uint32 // the connection that sent it; those of older connections are swept
}

// channelStripes is chosen so that scanning one stripe takes about 1 ms with millions of channels.
const channelStripes = 256

// Heap bytes of the table's entries, without the names.
const (
	topicBytes        = 80  // a topic, and its entry in a map that is about half full
	patternBytes      = 144 // its entry in Patterns
	subscriptionBytes = 24  // one of its subscriptions
)

// topicCost returns the memory of a topic whose name has n bytes, without its subscriptions.
func (p *stripe) topicCost(n int) int {
	if p.patterns != nil {
		return topicBytes + patternBytes + 2*overhead.StringBytes(n)
	}
	return topicBytes + overhead.StringBytes(n)
}

func (t *table) init(memory *overhead.Account) {
	t.seed, t.memory = maphash.MakeSeed(), memory
	t.stripes[Channel], t.stripes[Shard] = make([]stripe, channelStripes), make([]stripe, channelStripes)
	t.stripes[Tracked], t.stripes[Monitor] = make([]stripe, 1), make([]stripe, 1)
	for _, kind := range []Kind{Pattern, Change} {
		t.stripes[kind] = []stripe{{patterns: new(Patterns[*topic])}}
	}
}

func (t *table) stripeOf(kind Kind, name []byte) *stripe {
	parts := t.stripes[kind]
	if len(parts) == 1 {
		return &parts[0]
	}
	return &parts[maphash.Bytes(t.seed, name)%channelStripes]
}

// clients returns the given node's subscriber count. The receiver may be nil.
func (t *topic) clients(node *listener) uint32 {
	if i := t.find(node); i >= 0 {
		return t.subs[i].clients
	}
	return 0
}

func (t *topic) find(node *listener) int {
	if t == nil {
		return -1
	}
	return slices.IndexFunc(t.subs, func(x subscription) bool { return x.node == node })
}

// set stores a subscription, or removes it if it has no clients. The caller must hold p's mutex.
func (t *table) set(kind Kind, p *stripe, name string, to subscription) {
	w := p.topics[name]
	switch i := w.find(to.node); {
	case i >= 0 && to.clients > 0:
		w.subs[i] = to
	case i >= 0:
		t.count(kind, to.node, -1)
		if w.subs = slices.Delete(w.subs, i, i+1); len(w.subs) == 0 {
			t.remove(kind, p, name)
		}
	case to.clients > 0:
		if w == nil {
			w = t.add(kind, p, name)
		}
		t.count(kind, to.node, 1)
		w.subs = append(w.subs, to)
	}
}

// count adjusts the number of names that a node subscribes to.
func (t *table) count(kind Kind, node *listener, delta int64) {
	t.memory.Add(int(delta) * subscriptionBytes)
	if node.subs.Add(delta); node == node.broker.self {
		t.local[kind].Add(delta)
	}
}

func (t *table) add(kind Kind, p *stripe, name string) *topic {
	w := new(topic)
	if p.topics == nil {
		p.topics = map[string]*topic{}
	}
	if p.topics[name] = w; p.patterns != nil {
		p.patterns.Add(name, w)
	}
	t.names[kind].Add(1)
	t.bytes.Add(int64(len(name)))
	t.memory.Add(p.topicCost(len(name)))
	return w
}

func (t *table) remove(kind Kind, p *stripe, name string) {
	if delete(p.topics, name); len(p.topics) == 0 {
		p.topics = nil // Go maps never shrink
	}
	if p.patterns != nil {
		p.patterns.Remove(name)
	}
	t.names[kind].Add(-1)
	t.bytes.Add(-int64(len(name)))
	t.memory.Add(-p.topicCost(len(name)))
}

// each calls fn for every stripe of every kind that has subscriptions, until fn returns false.
func (t *table) each(fn func(Kind, *stripe) bool) {
	for kind := range Kind(kinds) {
		for i := 0; i < len(t.stripes[kind]) && t.names[kind].Load() > 0; i++ {
			if !fn(kind, &t.stripes[kind][i]) {
				return
			}
		}
	}
}

// sweepStep is how many names a scan visits before it yields the stripe's mutex.
const sweepStep = 256

// sweep removes a node's subscriptions that are older than the given generation.
func (t *table) sweep(node *listener, generation uint32) {
	t.each(func(kind Kind, p *stripe) bool {
		p.Lock()
		defer p.Unlock()
		n := 0
		for name := range p.topics {
			if w := p.topics[name]; w.find(node) >= 0 && w.subs[w.find(node)].generation < generation {
				t.set(kind, p, name, subscription{node: node})
			}
			if n++; n%sweepStep == 0 {
				p.Unlock()
				p.Lock() // let waiting goroutines take the lock
			}
		}
		node.silentTicks.Store(0) // the peer's heartbeats are not read during the sweep
		return node.subs.Load() > 0
	})
}

// collect appends the subscribed nodes that are not in the list yet, and adds their clients to count.
func (t *topic) collect(to []*listener, count int) ([]*listener, int) {
	if t == nil {
		return to, count
	}
	for _, x := range t.subs {
		if x.node.dropped.Load() {
			continue
		}
		if count += int(x.clients); !slices.Contains(to, x.node) {
			to = append(to, x.node)
		}
	}
	return to, count
}

// find calls collect for each topic of the given kind that matches name.
func (t *table) find(kind Kind, name []byte, to []*listener, count int) ([]*listener, int) {
	if t.names[kind].Load() == 0 || len(name) > MaxName && kind <= Shard {
		return to, count
	}
	p := t.stripeOf(kind, name)
	p.RLock()
	defer p.RUnlock()
	if p.patterns == nil {
		return p.topics[string(name)].collect(to, count)
	}
	var buf [8]*topic
	found, effort := p.patterns.Search(buf[:0], name)
	for _, w := range found {
		to, count = w.collect(to, count)
	}
	if effort.OverBudget > 0 {
		t.onOverBudget(effort.OverBudget, len(name))
	}
	return to, count
}

// receivers returns the nodes and the number of clients that get an event, including pattern subscribers.
func (t *table) receivers(kind Kind, name []byte, to []*listener) (_ []*listener, count int) {
	if to, count = t.find(kind, name, to, 0); kind == Channel {
		return t.find(Pattern, name, to, count)
	}
	return to, count
}
