package controller

import (
	"hash/fnv"
	"maps"

	"github.com/ringcache/ringcache/ring"
)

// All sentinels must name the same master to a client, and must not move it off a live node. So a client's address
// hashes to a bucket, and the leader pins each bucket that a client has used to a node, until that node stops serving.
// Other buckets follow a rendezvous hash, which gives new nodes their share.
//
// The pins are part of the view, so they arrive together with the nodes' states, and a new leader inherits them. They
// need not survive a restart of all nodes, which no connection does either.

// ServesSentinelClients reports whether the node can be the master of Sentinel clients.
func (n *NodeView) ServesSentinelClients() bool { return n.Sentinel.Serving && n.State != StateDown }

// masterRank orders the nodes for new clients; lower is better.
func (n *NodeView) masterRank() int {
	switch {
	case n.Cut:
		return 4
	case n.Leaving, n.State == StateSuspect:
		return 3
	case n.Degraded, n.State == StateDraining:
		return 2
	case n.State == StateStandby:
		return 1
	}
	return 0
}

// masterPicker is a rendezvous hash over the best nodes for new clients. It maps each to the hash of its ID.
type masterPicker map[ring.NodeID]uint64

func newMasterPicker(nodes map[ring.NodeID]NodeView) masterPicker {
	p, best := masterPicker{}, 0
	for id, n := range nodes {
		rank := n.masterRank()
		if !n.ServesSentinelClients() || len(p) > 0 && rank > best {
			continue
		}
		if rank < best {
			clear(p)
		}
		h := fnv.New64a()
		_, _ = h.Write([]byte(id))
		p[id], best = h.Sum64(), rank
	}
	return p
}

// pick returns the bucket's node, or "" if there is none.
func (p masterPicker) pick(bucket uint8) (master ring.NodeID) {
	var best uint64
	for id, seed := range p {
		score := seed + uint64(bucket)*0x9e3779b97f4a7c15 // SplitMix64
		score = (score ^ score>>30) * 0xbf58476d1ce4e5b9
		score = (score ^ score>>27) * 0x94d049bb133111eb
		if score > best || score == best && id > master {
			master, best = id, score
		}
	}
	return master
}

// SentinelMasters returns the master of each bucket, or "" if no node can be one.
func (v *View) SentinelMasters() (masters [SentinelBuckets]ring.NodeID) {
	single := false
	for id, n := range v.Nodes {
		single = single || n.Sentinel.Single
		for b := 0; b < SentinelBuckets && n.Sentinel.Buckets != (BucketSet{}); b++ {
			if n.Sentinel.Buckets.Has(uint8(b)) {
				masters[b] = id
			}
		}
	}
	picker := newMasterPicker(v.Nodes)
	for b := range masters {
		if single && b > 0 {
			masters[b] = masters[0]
		} else if masters[b] == "" {
			masters[b] = picker.pick(uint8(b))
		}
	}
	return masters
}

// pinBuckets sets the pins of nodes, which has none yet. A pin of before stays while its node serves and reaches all
// others, unless anew is set. The other pins of before, and the used buckets, get a node.
func pinBuckets(nodes, before map[ring.NodeID]NodeView, used BucketSet, anew bool) {
	var kept BucketSet
	for id, was := range before {
		pins := was.Sentinel.Buckets
		used.addAll(pins)
		if n := nodes[id]; n.ServesSentinelClients() && !n.Cut && !anew {
			n.Sentinel.Buckets = pins
			nodes[id] = n
			kept.addAll(pins)
		}
	}
	if used == kept {
		return
	}
	picker := newMasterPicker(nodes)
	for b := 0; b < SentinelBuckets && len(picker) > 0; b++ {
		if bucket := uint8(b); used.Has(bucket) && !kept.Has(bucket) {
			id := picker.pick(bucket)
			n := nodes[id]
			n.Sentinel.Buckets.Add(bucket)
			nodes[id] = n
		}
	}
}

// DescribeSentinels adds the sentinels and their pins to v, which follows before.
func DescribeSentinels(s *State, v, before *View) {
	v.KnowsSentinels = true
	if s.Map.Rebalance != nil {
		v.LastRebalance = s.Map.Rebalance.ID
	}
	var used BucketSet
	anew, found := false, false
	for id, n := range v.Nodes {
		was := before.Nodes[id]
		n.Sentinel = was.Sentinel
		n.Sentinel.Serving = was.ServesSentinelClients() // a new leader counts dead nodes as up at first
		if r := s.Nodes[id].Report; r != nil {
			n.Sentinel = r.Sentinel
			used.addAll(r.Sentinel.Buckets)
		}
		if n.Sentinel == (Sentinel{}) {
			continue
		}
		if n.Sentinel.Single {
			used.Add(0)
		}
		anew, found = anew || n.Sentinel.Rebalance, true
		n.Sentinel.Buckets = BucketSet{}
		v.Nodes[id] = n
	}
	if found {
		pinBuckets(v.Nodes, before.Nodes, used, anew && before.KnowsSentinels && v.LastRebalance != before.LastRebalance)
	}
}

// InheritSentinels carries the sentinels of before into v, if that is from a leader of a version without them. Each
// node then moves the pins of failed nodes itself, with the same result.
func InheritSentinels(v *View, before *View) {
	if v.KnowsSentinels {
		return
	}
	v.Nodes = maps.Clone(v.Nodes)
	for id, n := range v.Nodes {
		n.Sentinel = before.Nodes[id].Sentinel
		n.Sentinel.Buckets = BucketSet{}
		v.Nodes[id] = n
	}
	pinBuckets(v.Nodes, before.Nodes, BucketSet{}, false)
}
