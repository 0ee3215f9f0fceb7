package advice

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/observe/resources"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Names of the view and of its topics.
const (
	name        = "advice"
	stallsTopic = "stalls"
)

const (
	hotSlots = 3   // of a node that are looked at
	hotKeys  = 256 // among which the most used keys of those slots are looked for

	// leastSamples is how many samples of a slot's keys show whether one of them gets most requests. A slot with leastHot requests a second has 31 in the long run.
	leastSamples = 25

	probeFor   = 600 * time.Millisecond // how long a node watches whether its loops get to run
	probeEvery = 10 * time.Millisecond
	stall      = 10 * time.Millisecond // a delay that clients notice
)

// View is the view "advice".
type View struct {
	Advice  []Advice          `json:"advice"`
	Limits  []Limit           `json:"limits"`
	Missing []rpc.MissingNode `json:"missing"`
}

// Self is the node that this process is.
type Self struct {
	Node       admin.Node
	Recorder   *resources.Recorder
	Capacity   func() resources.Capacity
	AwaitLoops func() // returns when each event loop has had a turn
	// KeyRateShare is the share of their true rate that HotKeys tells of the keys of a slot that has just come to this node.
	KeyRateShare func(slot int) float64
	// KeySamples is about how many samples HotKeys has of the keys of a slot with so many requests a second.
	KeySamples func(slot int, opsPerSec float64) float64
}

// Offer has this node tell others its figures, and offers the view. The view takes about a second, as nodes watch their loops meanwhile.
func Offer(all *rpc.Registry, self Self) {
	rpc.HandleTopic(all, name, func(context.Context, ring.NodeID, struct{}) (Figures, error) { return self.figures(), nil })
	rpc.HandleTopic(all, stallsTopic, func(ctx context.Context, _ ring.NodeID, _ struct{}) (float64, error) {
		return stalled(ctx, self.AwaitLoops), nil
	})
	rpc.HandleView(all, name, func(ctx context.Context, _ struct{}) (View, error) {
		c, missing := self.collect(ctx, all)
		return View{Advice: Judge(c), Limits: Limits(c), Missing: missing}, nil
	})
}

// collect asks all nodes.
func (s Self) collect(ctx context.Context, all *rpc.Registry) (*Cluster, []rpc.MissingNode) {
	said := rpc.AskAll[Figures](ctx, all, name, struct{}{})
	missing, topology := rpc.Missing(said), s.Node.Topology()
	c := &Cluster{Moving: s.Node.Stats().Rebalance.State == "running", NoMajority: topology.UnknownSince != 0}
	c.Moving = c.Moving || slices.ContainsFunc(topology.Slots, func(r admin.SlotRange) bool { return len(r.Lagging) > 0 })
	var answering []rpc.Member
	for i := range said {
		switch a := &said[i]; {
		case a.Err == nil:
			n := Node{Figures: a.Value, Addr: a.Addr}
			if i := slices.IndexFunc(topology.Nodes, func(t admin.TopologyNode) bool { return t.ID == string(a.ID) }); i >= 0 {
				t := &topology.Nodes[i]
				n.Zone, n.Weight, n.Resting = t.Zone, t.Weight, t.State == admin.NodeDraining || t.State == admin.NodeStandby
			}
			c.Nodes, answering = append(c.Nodes, n), append(answering, a.Member)
		case errors.Is(a.Err, rpc.ErrDown):
			c.Down = append(c.Down, a.Addr)
		case errors.Is(a.Err, rpc.ErrOlder):
			c.Partial = true
		default:
			c.Silent, c.Partial = append(c.Silent, a.Addr), true
		}
	}
	for i, clock := range resources.Clocks(ctx, all, answering) {
		c.Nodes[i].RoundTrip = clock.RoundTrip
	}
	resources.Each(answering, func(i int, m rpc.Member) { c.Nodes[i].Stalled = askStalled(ctx, all, m) })
	return c, missing
}

// askStalled asks a node how much it stalls. One pause can happen to any process, so a node that stalls is asked twice more, and the mean
// counts only if it stalled in two of the three looks.
func askStalled(ctx context.Context, all *rpc.Registry, m rpc.Member) float64 {
	ask := func() float64 {
		share, _ := rpc.Ask[float64](ctx, all, m, stallsTopic, struct{}{}) // without an answer nothing is known against it
		return share
	}
	first := ask()
	if first < leastStalled {
		return first
	}
	if second := ask(); second >= leastStalled {
		return (first + second) / 2
	}
	return min(first, ask())
}

// stalled is the share of the time in which a request would have waited for long. It sees what the times of commands do not show: a process
// that is stopped, throttled or swapped out, and loops that are busy with something else. It costs nothing while nobody asks.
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

// figures are those of this node.
func (s Self) figures() Figures {
	f := Figures{Capacity: s.Capacity(), Evicts: evicts(s.Node.Stats())}
	if newest := s.Recorder.Samples(0); len(newest) > 0 {
		f.Now = newest[0]
	}
	f.Summarize(s.Recorder.Samples(resources.FineSpan), s.Recorder.Samples(resources.CoarseSpan))
	for i, st := range s.Node.SlotStats() {
		slot := Slot{Slot: i, Keys: st.Keys, Bytes: st.Bytes, Ops: st.OpsPerSec}
		if f.SlotOps += slot.Ops; slot.Ops >= leastHot {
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
		slot.FewSamples = s.KeySamples(slot.Slot, slot.Ops) < leastSamples
		if at := slices.IndexFunc(keys, func(k stats.HotKey) bool { return int(k.Slot) == slot.Slot }); at >= 0 {
			k, share := &keys[at], s.KeyRateShare(slot.Slot)
			slot.Key, slot.KeyOps, slot.KeyError = keyText(k), min(slot.Ops, k.OpsPerSec/share), k.Error/share
		}
	}
	return f
}

// evicts reports whether a full node makes room by itself. With a volatile policy it can do so only if many keys have an expiry.
func evicts(st stats.Snapshot) bool {
	keys, expiring := int64(0), int64(0)
	for _, db := range &st.Databases {
		keys, expiring = keys+db.Keys, expiring+db.Expires
	}
	return strings.HasPrefix(st.EvictionPolicy, "allkeys") || strings.HasPrefix(st.EvictionPolicy, "volatile") && 10*expiring >= keys
}

// keyText is a key in quotes, with escapes for what is not printable. Spaces and backquotes are escaped too, as lines are broken by them.
func keyText(k *stats.HotKey) string {
	text := strings.NewReplacer(" ", `\x20`, "`", `\x60`).Replace(strconv.Quote(string(k.Key)))
	if k.Length > len(k.Key) {
		text += "..."
	}
	if k.DB != 0 {
		text += " of database " + strconv.Itoa(k.DB)
	}
	return text
}
