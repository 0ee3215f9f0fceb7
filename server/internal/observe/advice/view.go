package advice

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/observe/resources"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Names of the view and of its topics.
const (
	name        = "advice"
	stallsTopic = "stalls"
)

const (
	hotSlots = 3   // most hot slots that a node reports
	hotKeys  = 256 // hot keys fetched to find the hottest key of each hot slot

	// minKeySamples suffice to tell whether one key dominates a slot. A slot at minHotOps converges to 31 samples.
	minKeySamples = 25

	probeFor   = 600 * time.Millisecond // duration of the event loop stall probe
	probeEvery = 10 * time.Millisecond
	stall      = 10 * time.Millisecond // shortest event loop delay that counts as a stall
)

// View is the response of the "advice" view.
type View struct {
	Advice   []Advice          `json:"advice"`
	Limits   []Limit           `json:"limits"`
	Forecast Forecast          `json:"forecast"`
	Missing  []rpc.MissingNode `json:"missing"`
}

// Source gives access to the local node.
type Source struct {
	Node       admin.Node
	Recorder   *resources.Recorder
	Capacity   func() resources.Capacity
	AwaitLoops func() // returns when every event loop has run an iteration
	Keyspace   *store.Keyspace
	Scripts    func() stats.ScriptCosts
	// KeyRateShare returns the fraction of their true rate reported for a slot's hot keys; below 1 for a new slot.
	KeyRateShare func(slot int) float64
	// KeySamples estimates how many key accesses have been sampled in a slot with the given request rate.
	KeySamples func(slot int, opsPerSec float64) float64
}

// Register installs the "advice" view and its RPC handlers. Stall probes make the view take about a second.
func Register(reg *rpc.Registry, self Source) {
	rpc.HandleTopic(reg, name, func(context.Context, ring.NodeID, struct{}) (NodeStats, error) { return self.nodeStats(), nil })
	rpc.HandleTopic(reg, stallsTopic, func(ctx context.Context, _ ring.NodeID, _ struct{}) (float64, error) {
		return stalled(ctx, self.AwaitLoops), nil
	})
	rpc.HandleView(reg, name, func(ctx context.Context, _ struct{}) (View, error) {
		c, missing := self.collect(ctx, reg)
		var status client.Status
		if err := json.Unmarshal(self.Node.StatusJSON(), &status); err != nil {
			return View{}, fmt.Errorf("reading the status: %w", err)
		}
		c.addStatus(&status)
		return View{Advice: Evaluate(c), Limits: Limits(c), Forecast: HitRateForecast(c), Missing: missing}, nil
	})
}

// collect queries all nodes for the input of the rules.
func (s Source) collect(ctx context.Context, reg *rpc.Registry) (*Cluster, []rpc.MissingNode) {
	results := rpc.AskAll[NodeStats](ctx, reg, name, struct{}{})
	missing, topology := rpc.Missing(results), s.Node.Topology()
	own := s.Node.Stats()
	c := &Cluster{Moving: own.Rebalance.State == "running", AppendOnly: own.Persistence.Enabled, NoQuorum: topology.UnknownSince != 0}
	c.Moving = c.Moving || slices.ContainsFunc(topology.Slots, func(r admin.SlotRange) bool { return len(r.Lagging) > 0 })
	var answering []rpc.Member
	for i := range results {
		switch a := &results[i]; {
		case a.Err == nil:
			c.Nodes, answering = append(c.Nodes, Node{NodeStats: a.Value, ID: string(a.ID), Addr: a.Addr}), append(answering, a.Member)
		case errors.Is(a.Err, rpc.ErrDown):
			c.Down = append(c.Down, a.Addr)
		case errors.Is(a.Err, rpc.ErrOlderVersion):
			c.Partial = true
		default:
			c.Silent, c.Partial = append(c.Silent, a.Addr), true
		}
	}
	for i, trip := range resources.RoundTrips(ctx, reg, answering) {
		c.Nodes[i].RoundTrip = trip
	}
	probe := func(m rpc.Member) (float64, error) { return askStalled(ctx, reg, m), nil }
	for i, r := range rpc.Collect(answering, resources.MaxProbes, probe) {
		c.Nodes[i].Stalled = r.Value
	}
	return c, missing
}

// addStatus fills in what CLUSTER STATUS knows about slots and about the nodes that replied.
func (c *Cluster) addStatus(status *client.Status) {
	c.Slots = status.Slots
	for i := range status.Nodes {
		s := &status.Nodes[i]
		if at := slices.IndexFunc(c.Nodes, func(n Node) bool { return n.ID == s.ID }); at >= 0 {
			n := &c.Nodes[at]
			n.Zone, n.Weight, n.Inactive = s.Zone, s.Weight, s.State == client.StateDraining || s.State == client.StateStandby
			n.PrimarySlots, n.ReplicaSlots, n.Underloaded = s.PrimarySlots, s.ReplicaSlots, s.Underloaded
		}
	}
}

// askStalled returns the fraction of time that m is stalled. Any process can pause briefly, so a stall must be
// confirmed by one of two further probes.
func askStalled(ctx context.Context, reg *rpc.Registry, m rpc.Member) float64 {
	ask := func() float64 {
		share, _ := rpc.Ask[float64](ctx, reg, m, stallsTopic, struct{}{}) // a failed probe counts as no stall
		return share
	}
	first := ask()
	if first < minStalled {
		return first
	}
	if second := ask(); second >= minStalled {
		return (first + second) / 2
	}
	return min(first, ask())
}

// stalled probes the event loops and returns the fraction of time they were unresponsive. Unlike command latencies,
// this reveals a stopped, throttled or swapped process, and loops busy with other work. It runs only on demand.
func stalled(ctx context.Context, awaitLoops func()) float64 {
	began, lost := time.Now(), time.Duration(0)
	for time.Since(began) < probeFor && ctx.Err() == nil {
		due := time.Now().Add(probeEvery)
		time.Sleep(probeEvery)
		awaitLoops()
		if late := time.Since(due); late >= stall {
			lost += late
		}
	}
	return float64(lost) / float64(max(probeFor, time.Since(began)))
}

func (s Source) nodeStats() NodeStats {
	own := s.Node.Stats()
	f := NodeStats{Capacity: s.Capacity(), Forecast: own.Forecast, Scripts: s.Scripts()}
	f.Evicts, f.Volatile = evicts(own)
	if s.Keyspace.Compression() != store.CompressAll {
		f.Compression = new(s.Keyspace.EstimateCompression())
	}
	if newest := s.Recorder.Samples(0); len(newest) > 0 {
		f.Now = newest[0]
	}
	f.Summarize(s.Recorder.Samples(resources.FineSpan), s.Recorder.Samples(resources.CoarseSpan))
	for i, st := range s.Node.SlotStats() {
		slot := Slot{Slot: i, Keys: st.Keys, Bytes: st.Bytes, Ops: st.OpsPerSec}
		if f.SlotOps += slot.Ops; slot.Ops >= minHotOps {
			f.HotSlots = append(f.HotSlots, slot)
		}
		if f.SlotBytes += slot.Bytes; slot.Bytes > f.Largest.Bytes {
			f.Largest = slot
		}
	}
	slices.SortFunc(f.HotSlots, func(a, b Slot) int { return cmp.Compare(b.Ops, a.Ops) })
	if f.HotSlots = f.HotSlots[:min(len(f.HotSlots), hotSlots)]; len(f.HotSlots) == 0 {
		return f
	}
	keys := s.Node.HotKeys(hotKeys)
	for i := range f.HotSlots {
		slot := &f.HotSlots[i]
		slot.FewSamples = s.KeySamples(slot.Slot, slot.Ops) < minKeySamples
		if at := slices.IndexFunc(keys, func(k stats.HotKey) bool { return int(k.Slot) == slot.Slot }); at >= 0 {
			k, share := &keys[at], s.KeyRateShare(slot.Slot)
			slot.Key, slot.KeyOps, slot.KeyError = keyText(k), min(slot.Ops, k.OpsPerSec/share), k.Error/share
		}
	}
	return f
}

// evicts reports whether a full node can free memory by eviction, and whether its policy is a volatile one. Such a
// policy needs a TTL on at least a tenth of the keys.
func evicts(st stats.Snapshot) (can, volatile bool) {
	keys, expiring := int64(0), int64(0)
	for _, db := range &st.Databases {
		keys, expiring = keys+db.Keys, expiring+db.Expires
	}
	volatile = strings.HasPrefix(st.EvictionPolicy, "volatile")
	return strings.HasPrefix(st.EvictionPolicy, "allkeys") || volatile && expiring > 0 && 10*expiring >= keys, volatile
}

// quoted quotes a client's text for display. It also escapes spaces and backquotes, which affect line wrapping.
func quoted(text string) string {
	return strings.NewReplacer(" ", `\x20`, "`", `\x60`).Replace(strconv.Quote(text))
}

func keyText(k *stats.HotKey) string {
	text := quoted(string(k.Key))
	if k.Length > len(k.Key) {
		text += "..."
	}
	if k.DB != 0 {
		text += " in database " + strconv.Itoa(k.DB)
	}
	return text
}
