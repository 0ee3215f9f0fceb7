package broker

import (
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
)

// table holds the subscriptions of all nodes, including this one.
type table struct {
	seed  maphash.Seed
	parts [kinds][]part       // nil for kinds that cannot be subscribed to
	names [kinds]atomic.Int64 // number of subscribed names
	local [kinds]atomic.Int64 // number of names with a subscriber on this node
	bytes atomic.Int64        // total length of all names

	costly func(patterns, nameBytes int) // called when patterns exceed their step budget
}

// stripe holds a share of the names of one kind. A full scan locks one stripe at a time.
type part struct {
	sync.RWMutex
	by       map[string]*wanted
	patterns *Patterns[*wanted] // indexes the same entries; nil unless the names are patterns
}

// topic holds the subscriptions to one name, at most one per node.
type wanted struct{ wishes []wish }

type wish struct {
	of      *listener
	clients uint32
	round   uint32 // see listener.generation
}

// channelStripes is chosen so that scanning one stripe takes about 1 ms with millions of channels.
const channelParts = 256

func (t *table) init() {
	t.seed = maphash.MakeSeed()
	t.parts[Channel], t.parts[Shard] = make([]part, channelParts), make([]part, channelParts)
	t.parts[Tracked], t.parts[Monitor] = make([]part, 1), make([]part, 1)
	for _, kind := range []Kind{Pattern, Change} {
		t.parts[kind] = []part{{patterns: new(Patterns[*wanted])}}
	}
}

func (t *table) partOf(kind Kind, name []byte) *part {
	parts := t.parts[kind]
	if len(parts) == 1 {
		return &parts[0]
	}
	return &parts[maphash.Bytes(t.seed, name)%channelParts]
}

// clients returns the given node's subscriber count. The receiver may be nil.
func (w *wanted) clients(of *listener) uint32 {
	if i := w.find(of); i >= 0 {
		return w.wishes[i].clients
	}
	return 0
}

func (w *wanted) find(of *listener) int {
	if w == nil {
		return -1
	}
	return slices.IndexFunc(w.wishes, func(x wish) bool { return x.of == of })
}

// set stores a subscription, or removes it if it has no clients. The caller must hold p's mutex.
func (t *table) set(kind Kind, p *part, name string, to wish) {
	w := p.by[name]
	switch i := w.find(to.of); {
	case i >= 0 && to.clients > 0:
		w.wishes[i] = to
	case i >= 0:
		t.count(kind, to.of, -1)
		if w.wishes = slices.Delete(w.wishes, i, i+1); len(w.wishes) == 0 {
			t.remove(kind, p, name)
		}
	case to.clients > 0:
		if w == nil {
			w = t.add(kind, p, name)
		}
		t.count(kind, to.of, 1)
		w.wishes = append(w.wishes, to)
	}
}

// count adjusts the number of names that a node subscribes to.
func (t *table) count(kind Kind, of *listener, delta int64) {
	if of.wishes.Add(delta); of == of.n.self {
		t.local[kind].Add(delta)
	}
}

func (t *table) add(kind Kind, p *part, name string) *wanted {
	w := new(wanted)
	if p.by == nil {
		p.by = map[string]*wanted{}
	}
	if p.by[name] = w; p.patterns != nil {
		p.patterns.Add(name, w)
	}
	t.names[kind].Add(1)
	t.bytes.Add(int64(len(name)))
	return w
}

func (t *table) remove(kind Kind, p *part, name string) {
	if delete(p.by, name); len(p.by) == 0 {
		p.by = nil // Go maps never shrink
	}
	if p.patterns != nil {
		p.patterns.Remove(name)
	}
	t.names[kind].Add(-1)
	t.bytes.Add(-int64(len(name)))
}

// each calls fn for every stripe of every kind that has subscriptions, until fn returns false.
func (t *table) each(fn func(Kind, *part) bool) {
	for kind := range Kind(kinds) {
		for i := 0; i < len(t.parts[kind]) && t.names[kind].Load() > 0; i++ {
			if !fn(kind, &t.parts[kind][i]) {
				return
			}
		}
	}
}

// sweepStep is how many names a scan visits before it yields the stripe's mutex.
const sweepStep = 256

// sweep removes a node's subscriptions that are older than the given generation.
func (t *table) sweep(of *listener, round uint32) {
	t.each(func(kind Kind, p *part) bool {
		p.Lock()
		defer p.Unlock()
		n := 0
		for name := range p.by {
			if w := p.by[name]; w.find(of) >= 0 && w.wishes[w.find(of)].round < round {
				t.set(kind, p, name, wish{of: of})
			}
			if n++; n%sweepStep == 0 {
				p.Unlock()
				p.Lock() // let waiting goroutines take the lock
			}
		}
		of.silent.Store(0) // the peer's heartbeats are not read during the sweep
		return of.wishes.Load() > 0
	})
}

// collect appends the subscribed nodes that are not in the list yet, and adds their clients to count.
func (w *wanted) collect(to []*listener, count int) ([]*listener, int) {
	if w == nil {
		return to, count
	}
	for _, x := range w.wishes {
		if x.of.gone.Load() {
			continue
		}
		if count += int(x.clients); !slices.Contains(to, x.of) {
			to = append(to, x.of)
		}
	}
	return to, count
}

// find calls collect for each topic of the given kind that matches name.
func (t *table) find(kind Kind, name []byte, to []*listener, count int) ([]*listener, int) {
	if t.names[kind].Load() == 0 || len(name) > MaxName && kind <= Shard {
		return to, count
	}
	p := t.partOf(kind, name)
	p.RLock()
	defer p.RUnlock()
	if p.patterns == nil {
		return p.by[string(name)].collect(to, count)
	}
	var room [8]*wanted
	found, effort := p.patterns.Search(room[:0], name)
	for _, w := range found {
		to, count = w.collect(to, count)
	}
	if effort.GivenUp > 0 {
		t.costly(effort.GivenUp, len(name))
	}
	return to, count
}

// receivers returns the nodes and the number of clients that get an event, including pattern subscribers.
func (t *table) audience(kind Kind, name []byte, to []*listener) (_ []*listener, count int) {
	if to, count = t.find(kind, name, to, 0); kind == Channel {
		return t.find(Pattern, name, to, count)
	}
	return to, count
}
