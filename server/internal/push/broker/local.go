package broker

import "math/rand/v2"

// The local view.
//
// A Redis Cluster node knows only its own subscribers, and sends keyspace events and MONITOR lines only to its own
// clients. Cluster clients therefore ask or subscribe at every node. The shard port gives them that view.

// localBit marks the Number of a stamp that names the node which has produced the item. Such a stamp has no Origin, so
// it takes no part in deduplication, and older nodes ignore it. Other stamps without an Origin hold a client id, which
// is a positive int64.
const localBit = 1 << 63

func newLocalStamp() Stamp { return Stamp{Number: localBit | rand.Uint64()} }

// LocalStamp is the stamp for an item that reports what has happened on this node: a keyspace event or MONITOR lines.
func (n *Broker) LocalStamp() Stamp { return n.local }

// IsRemote reports whether an item has the [Broker.LocalStamp] of another node. Clients of the shard port do not get it.
func (n *Broker) IsRemote(it *Item) bool {
	return it.Stamp.Origin == 0 && it.Stamp.Number&localBit != 0 && it.Stamp != n.local
}

// Subscriptions tells what clients have subscribed to. A [Broker] answers for the whole cluster.
type Subscriptions interface {
	Names(kind Kind) int
	Clients(kind Kind, name []byte) int
	EachName(kind Kind, fn func(name string))
}

// Local answers for the clients of this node only, at any of its ports.
func (n *Broker) Local() Subscriptions { return localView{n} }

type localView struct{ n *Broker }

func (v localView) Names(kind Kind) int { return int(v.n.wishes.local[kind].Load()) }

func (v localView) Clients(kind Kind, name []byte) int {
	p := v.n.wishes.partOf(kind, name)
	p.RLock()
	defer p.RUnlock()
	return int(p.by[string(name)].clients(v.n.self))
}

func (v localView) EachName(kind Kind, fn func(name string)) {
	var raw []byte
	v.n.EachName(kind, func(name string) {
		if raw = append(raw[:0], name...); v.Clients(kind, raw) > 0 {
			fn(name)
		}
	})
}
