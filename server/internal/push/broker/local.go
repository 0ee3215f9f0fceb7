package broker

import "math/rand/v2"

// The local view.
//
// A Redis Cluster node knows only its own subscribers, and sends keyspace events and MONITOR lines only to its own
// clients. Cluster clients therefore ask or subscribe at every node. The shard port gives them that view.

// localBit is set in Stamp.Number if the stamp identifies the producing node, not a request. Stamp.Origin is then 0, so
// deduplication and older nodes ignore it. Other stamps with Origin 0 hold a client ID, a positive int64.
const localBit = 1 << 63

func newLocalStamp() Stamp { return Stamp{Number: localBit | rand.Uint64()} }

// LocalStamp returns the stamp for keyspace events and MONITOR lines produced on this node.
func (b *Broker) LocalStamp() Stamp { return b.local }

// IsRemote reports whether an event has another node's [Broker.LocalStamp]. Shard port clients do not get those.
func (b *Broker) IsRemote(ev *Event) bool {
	return ev.Stamp.Origin == 0 && ev.Stamp.Number&localBit != 0 && ev.Stamp != b.local
}

// Subscriptions is a read-only view of subscriptions. [Broker] implements it for the whole cluster.
type Subscriptions interface {
	Names(kind Kind) int
	Clients(kind Kind, name []byte) int
	EachName(kind Kind, fn func(name string))
}

// Local returns a view of the subscriptions of this node's clients, on any port.
func (b *Broker) Local() Subscriptions { return localView{b} }

type localView struct{ broker *Broker }

func (v localView) Names(kind Kind) int { return int(v.broker.subs.local[kind].Load()) }

func (v localView) Clients(kind Kind, name []byte) int {
	p := v.broker.subs.stripeOf(kind, name)
	p.RLock()
	defer p.RUnlock()
	return int(p.topics[string(name)].clients(v.broker.self))
}

func (v localView) EachName(kind Kind, fn func(name string)) {
	var raw []byte
	v.broker.EachName(kind, func(name string) {
		if raw = append(raw[:0], name...); v.Clients(kind, raw) > 0 {
			fn(name)
		}
	})
}
