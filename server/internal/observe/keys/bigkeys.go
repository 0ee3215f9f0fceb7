package keys

import (
	"cmp"
	"context"
	"slices"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

type bigKeysQuery struct {
	Start bool `json:"start"`
	Count int  `json:"count"`
}

type bigKeysView struct {
	scanProgress
	Keys    []bigKey          `json:"keys"` // biggest first
	Missing []rpc.MissingNode `json:"missing"`
}

type bigKey struct {
	Key    string `json:"key"`
	Raw    []byte `json:"key_base64,omitempty"`
	Cut    bool   `json:"cut"` // Key is truncated
	DB     int    `json:"db"`
	Type   string `json:"type"`
	Bytes  int    `json:"bytes"`
	Length int    `json:"length"` // bytes of a string, or elements of a collection
	Slot   uint16 `json:"slot"`
	Node   string `json:"node"`
}

// RegisterBigKeys installs the "bigkeys" view and its RPC handler. stop must be called before the keyspace closes.
func RegisterBigKeys(reg *rpc.Registry, src *Source) (stop func()) {
	s := &scanner{src: src}
	s.mu.result.State = stateNone
	rpc.HandleTopic(reg, "bigkeys", func(_ context.Context, _ ring.NodeID, q bigKeysQuery) (scanResult, error) {
		if q.Start {
			s.start()
		}
		return s.result(max(q.Count, 0)), nil
	})
	rpc.HandleView(reg, "bigkeys", func(ctx context.Context, q bigKeysQuery) (v bigKeysView, err error) {
		if q.Count, err = listLength(q.Count); err != nil {
			return v, err
		}
		return mergeScans(rpc.AskAll[scanResult](ctx, reg, "bigkeys", q), q.Count), nil
	})
	return s.stop
}

// mergeScans sums the progress of all nodes, and lists the count biggest keys.
func mergeScans(all []rpc.Result[scanResult], count int) bigKeysView {
	v := bigKeysView{scanProgress{State: stateNone}, mergeFound(all, count), rpc.Missing(all)}
	var unscanned []rpc.MissingNode
	for i := range all {
		switch r := &all[i].Value; {
		case all[i].Err != nil:
		case r.State == stateNone:
			unscanned = append(unscanned, rpc.MissingNode{Node: all[i].Addr, Error: "the node was not part of this scan; start a new scan"})
		default:
			if v.State != stateRunning {
				v.State = r.State
			}
			v.Scanned += r.Scanned
			v.Total += r.Total
			v.StartedMilli = min(cmp.Or(v.StartedMilli, r.StartedMilli), r.StartedMilli)
		}
	}
	if v.State != stateNone {
		v.Missing = append(v.Missing, unscanned...)
	}
	return v
}

// mergeFound lists a key once, although two nodes report it if its slot moved during the scan. Equal names from one
// node are different keys whose names were truncated.
func mergeFound(all []rpc.Result[scanResult], count int) []bigKey {
	type identity struct {
		name string
		db   int
		slot uint16
	}
	keys, reporter := []bigKey{}, map[identity]int{}
	for i := range all {
		for _, k := range all[i].Value.Keys {
			if k == nil {
				continue
			}
			id := identity{string(k.Name), k.DB, k.Slot}
			if first, seen := reporter[id]; !seen || first == i {
				reporter[id] = i
				keys = append(keys, bigKey{escape(k.Name), rawIfEscaped(k.Name), k.Cut, k.DB, k.Type, k.Bytes, k.Length, k.Slot, all[i].Addr})
			}
		}
	}
	slices.SortFunc(keys, func(a, b bigKey) int {
		return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Key, b.Key), cmp.Compare(a.DB, b.DB))
	})
	return keys[:min(count, len(keys))]
}
