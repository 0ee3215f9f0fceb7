package keys

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// SlotSource is the subset of admin.Node that the slot and hot key views use.
type SlotSource interface {
	Topology() *admin.Topology
	SlotStats() []stats.SlotStat
	HotKeys(n int) []stats.HotKey
}

// RegisterLoad installs the "slots", "slotload", "slotstats" and "hotkeys" views and their RPC handlers.
func RegisterLoad(s *rpc.Registry, node SlotSource) {
	registerSlotStats(s, node)
	rpc.HandleView(s, "slots", func(context.Context, struct{}) (slotsView, error) { return slotsOf(node.Topology()), nil })

	rpc.HandleTopic(s, "slotload", func(context.Context, ring.NodeID, struct{}) ([]slotLoad, error) { return loadOf(node.SlotStats()), nil })
	rpc.HandleView(s, "slotload", func(ctx context.Context, q struct{}) (loadView, error) {
		return mergeLoad(rpc.AskAll[[]slotLoad](ctx, s, "slotload", q)), nil
	})

	rpc.HandleTopic(s, "hotkeys", func(_ context.Context, _ ring.NodeID, q keysQuery) ([]wireHotKey, error) {
		var keys []wireHotKey
		for _, k := range node.HotKeys(min(max(q.Count, 1), maxKeys)) {
			keys = append(keys, wireHotKey{k.Key, k.Length, k.Slot, k.DB, k.OpsPerSec, k.Error})
		}
		return keys, nil
	})
	rpc.HandleView(s, "hotkeys", func(ctx context.Context, q keysQuery) (v keysView, err error) {
		if q.Count, err = listLength(q.Count); err != nil {
			return v, err
		}
		return mergeKeys(rpc.AskAll[[]wireHotKey](ctx, s, "hotkeys", q), q.Count), nil
	})
}

// slotsView is the slot assignment in this node's cluster map.
type slotsView struct {
	Epoch   uint64            `json:"epoch"`
	Nodes   []string          `json:"nodes"`  // node IDs
	Ranges  []slotRange       `json:"ranges"` // ascending; omits slots without a primary
	Missing []rpc.MissingNode `json:"missing"`
}

// slotRange is a run of slots with the same nodes. Nodes are indexes into slotsView.Nodes.
type slotRange struct {
	First    uint16 `json:"first"`
	Last     uint16 `json:"last"`
	Primary  int    `json:"primary"`
	Replicas []int  `json:"replicas"` // in-sync replicas
	Lagging  []int  `json:"lagging"`  // replicas that are still syncing
}

func slotsOf(t *admin.Topology) slotsView {
	v := slotsView{Epoch: t.Epoch, Nodes: []string{}, Ranges: make([]slotRange, 0, len(t.Slots)), Missing: []rpc.MissingNode{}}
	for i := range t.Nodes {
		v.Nodes = append(v.Nodes, t.Nodes[i].ID)
	}
	for _, r := range t.Slots {
		v.Ranges = append(v.Ranges, slotRange{r.Start, r.End, r.Primary, append([]int{}, r.Replicas...), append([]int{}, r.Lagging...)})
	}
	return v
}

// slotLoad is a slot's number, keys, bytes and ops/s. An array keeps the JSON for 16384 slots small.
type slotLoad [4]int64

// loadView lists the load of all slots that have keys or traffic.
type loadView struct {
	Slots   []slotLoad        `json:"slots"` // sorted by slot number
	Missing []rpc.MissingNode `json:"missing"`
}

func loadOf(stats []stats.SlotStat) []slotLoad {
	load := []slotLoad{}
	for slot := range stats {
		if s := &stats[slot]; s.Keys > 0 || s.OpsPerSec >= 0.5 {
			load = append(load, slotLoad{int64(slot), s.Keys, s.Bytes, int64(math.Round(s.OpsPerSec))})
		}
	}
	return load
}

// mergeLoad counts a slot once, although two nodes may report it while it moves.
func mergeLoad(all []rpc.Result[[]slotLoad]) loadView {
	slots := []slotLoad{}
	for i := range all {
		slots = append(slots, all[i].Value...)
	}
	slices.SortFunc(slots, func(a, b slotLoad) int { return cmp.Or(cmp.Compare(a[0], b[0]), cmp.Compare(b[3], a[3])) })
	return loadView{slices.CompactFunc(slots, func(a, b slotLoad) bool { return a[0] == b[0] }), rpc.Missing(all)}
}

type keysQuery struct {
	Count int `json:"count"`
}

// wireHotKey is the RPC encoding of a [stats.HotKey].
type wireHotKey struct {
	Key    []byte  `json:"key"`
	Length int     `json:"length"`
	Slot   uint16  `json:"slot"`
	DB     int     `json:"db"`
	Ops    float64 `json:"ops_per_sec"`
	Error  float64 `json:"error"`
}

type keysView struct {
	Keys    []hotKey          `json:"keys"` // the most used first
	Missing []rpc.MissingNode `json:"missing"`
}

type hotKey struct {
	Key    string  `json:"key"`
	Raw    []byte  `json:"key_base64,omitempty"`
	Cut    bool    `json:"cut"` // Key is truncated
	Length int     `json:"length"`
	Slot   uint16  `json:"slot"`
	DB     int     `json:"db"`
	Node   string  `json:"node"` // address of the node that reports the key's highest rate
	Ops    float64 `json:"ops_per_sec"`
	Error  float64 `json:"error"`

	nodeOps float64 // ops/s on Node alone
}

// mergeKeys sums each key's rate over all nodes, since replicas and former primaries may report it too.
func mergeKeys(all []rpc.Result[[]wireHotKey], count int) keysView {
	type identity struct {
		key        string
		length, db int
		slot       uint16
	}
	keys, index := []hotKey{}, map[identity]int{}
	for i := range all {
		for _, k := range all[i].Value {
			id := identity{string(k.Key), k.Length, k.DB, k.Slot}
			if _, seen := index[id]; !seen {
				index[id] = len(keys)
				keys = append(keys, hotKey{Key: escape(k.Key), Raw: rawIfEscaped(k.Key), Cut: len(k.Key) < k.Length, Length: k.Length, Slot: k.Slot, DB: k.DB})
			}
			sum := &keys[index[id]]
			sum.Ops += k.Ops
			sum.Error += k.Error
			if k.Ops >= sum.nodeOps {
				sum.nodeOps, sum.Node = k.Ops, all[i].Addr
			}
		}
	}
	slices.SortFunc(keys, func(a, b hotKey) int {
		return cmp.Or(cmp.Compare(b.Ops, a.Ops), cmp.Compare(a.Key, b.Key), cmp.Compare(a.DB, b.DB))
	})
	return keysView{keys[:min(count, len(keys))], rpc.Missing(all)}
}
