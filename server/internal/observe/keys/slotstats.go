package keys

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

type slotStatsQuery struct {
	By    string `json:"by"`
	Count int    `json:"count"`
}

type slotStatsView struct {
	Slots   []slotStat        `json:"slots"`
	Missing []rpc.MissingNode `json:"missing"`
}

type slotStat struct {
	Slot      int     `json:"slot"`
	Keys      int64   `json:"keys"`
	Bytes     int64   `json:"bytes"`
	Ops       uint64  `json:"ops"`
	OpsPerSec float64 `json:"ops_per_sec"`
	CPUMicros uint64  `json:"cpu_usec"`
	NetIn     uint64  `json:"net_in"`
	NetOut    uint64  `json:"net_out"`
	Primary   nodeRef `json:"primary,omitzero"` // set by the view; all slots of a node must fit into one RPC reply
}

type nodeRef struct {
	ID   ring.NodeID `json:"id"`
	Addr string      `json:"addr"`
}

// slotOrders has an ascending order for each value of slotStatsQuery.By.
var slotOrders = map[string]func(a, b slotStat) int{
	"ops":   func(a, b slotStat) int { return cmp.Compare(a.OpsPerSec, b.OpsPerSec) },
	"bytes": func(a, b slotStat) int { return cmp.Compare(a.Bytes, b.Bytes) },
	"keys":  func(a, b slotStat) int { return cmp.Compare(a.Keys, b.Keys) },
	"cpu":   func(a, b slotStat) int { return cmp.Compare(a.CPUMicros, b.CPUMicros) },
}

// normalize applies the defaults, and validates q.
func (q *slotStatsQuery) normalize() error {
	q.By, q.Count = cmp.Or(q.By, "ops"), cmp.Or(q.Count, defaultKeys)
	switch {
	case slotOrders[q.By] == nil:
		return fmt.Errorf("%w: by must be ops, bytes, keys or cpu", rpc.ErrQuery)
	case q.Count < 1 || q.Count > ring.Slots:
		return fmt.Errorf("%w: count must be from 1 to %d", rpc.ErrQuery, ring.Slots)
	}
	return nil
}

// top returns the first slots in the order of q. It lists a slot once, although two nodes may report it while it moves.
func (q *slotStatsQuery) top(list []slotStat) []slotStat {
	order, seen := slotOrders[q.By], map[int]bool{}
	slices.SortFunc(list, func(a, b slotStat) int { return cmp.Or(order(b, a), cmp.Compare(a.Slot, b.Slot)) })
	top := []slotStat{}
	for i := 0; i < len(list) && len(top) < q.Count; i++ {
		if !seen[list[i].Slot] {
			top, seen[list[i].Slot] = append(top, list[i]), true
		}
	}
	return top
}

func registerSlotStats(reg *rpc.Registry, node SlotSource) {
	rpc.HandleTopic(reg, "slotstats", func(_ context.Context, _ ring.NodeID, q slotStatsQuery) ([]slotStat, error) {
		if err := q.normalize(); err != nil {
			return nil, err
		}
		return q.top(primarySlotStats(node)), nil
	})
	rpc.HandleView(reg, "slotstats", func(ctx context.Context, q slotStatsQuery) (slotStatsView, error) {
		if err := q.normalize(); err != nil {
			return slotStatsView{}, err
		}
		all := rpc.AskAll[[]slotStat](ctx, reg, "slotstats", q)
		var list []slotStat
		for i := range all {
			for _, s := range all[i].Value {
				s.Primary = nodeRef{all[i].ID, all[i].Addr}
				list = append(list, s)
			}
		}
		return slotStatsView{q.top(list), rpc.Missing(all)}, nil
	})
}

func primarySlotStats(node SlotSource) (list []slotStat) {
	t, stats := node.Topology(), node.SlotStats()
	for _, r := range t.Slots {
		for slot := int(r.Start); r.Primary == t.Self && slot <= int(r.End) && slot < len(stats); slot++ {
			s := &stats[slot]
			list = append(list, slotStat{slot, s.Keys, s.Bytes, s.Ops, math.Round(s.OpsPerSec*1000) / 1000, s.CPUMicros, s.NetIn, s.NetOut, nodeRef{}})
		}
	}
	return list
}
