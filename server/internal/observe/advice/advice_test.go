package advice

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server/internal/observe/resources"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

const mb, gb = 1 << 20, 1 << 30

// healthy is a cluster of nodes a, b and c under an even load.
func healthy() *Cluster {
	c := &Cluster{}
	for i, addr := range []string{"a", "b", "c"} {
		c.Nodes = append(c.Nodes, Node{ID: addr, Addr: addr, Weight: 1, RoundTrip: time.Duration(i) * 200 * time.Microsecond, NodeStats: NodeStats{
			Capacity: resources.Capacity{Processors: 2, Loops: 2, MemoryLimit: gb, MemoryMachine: 8 * gb, DiskTotal: 20 * gb, MaxClients: 10000},
			Now:      resources.Sample{TimeMilli: 1, MemoryUsed: 400 * mb, MemoryResident: 450 * mb, DiskFree: gb, Clients: 100, Ops: 10000},
			Recent:   Recent{Over: 25 * time.Second, CPU: 0.3, Ops: 10000, P50: 1, P99: 8},
			SlotOps:  10000, SlotBytes: 200 * mb, HotSlots: []Slot{{Slot: i, Ops: 300}}, Largest: Slot{Slot: i, Bytes: mb},
		}})
	}
	return c
}

// change turns a healthy cluster into a test scenario.
type change func(c *Cluster, a, b *Node)

func everywhere(fn func(*Node)) change {
	return func(c *Cluster, _, _ *Node) {
		for i := range c.Nodes {
			fn(&c.Nodes[i])
		}
	}
}

func both(first, second change) change {
	return func(c *Cluster, a, b *Node) { first(c, a, b); second(c, a, b) }
}

func hot(n *Node, s Slot) {
	n.HotSlots, n.SlotOps, n.Now.Ops, n.Recent.Ops = []Slot{s}, n.SlotOps+s.Ops, n.Now.Ops+float32(s.Ops), n.Recent.Ops+s.Ops
}

func fewSlots(c *Cluster, _, b *Node) {
	b.NodeStats = NodeStats{Capacity: b.Capacity}
	c.addStatus(&client.Status{Nodes: []client.NodeStatus{{ID: b.ID, Weight: 1, PrimarySlots: 13, Underloaded: true}}})
}

func compressible(saving int64) *store.CompressionEstimate {
	return &store.CompressionEstimate{Sampled: 1000, Saving: saving, Used: 400 * mb}
}

func fullOfReplicas(_ *Cluster, _, b *Node) { b.Volatile, b.Now.Keys, b.Now.MemoryUsed = true, 0, gb }

func blocking(d time.Duration) change {
	return everywhere(func(n *Node) {
		n.Scripts.Blocking = []stats.BlockingScript{{Script: "ab12", Command: "keys", Runs: 2, Total: 2 * d, Longest: d}}
	})
}

func untagged(runs int) change {
	return func(_ *Cluster, _, b *Node) {
		b.Scripts.Untagged = []stats.UntaggedScript{{Script: "ab12", Prefix: "bull:mail", Runs: runs, RoundTrips: 6 * runs}}
	}
}

func TestNoFalseAlarm(t *testing.T) {
	idle := everywhere(func(n *Node) { n.Recent, n.SlotOps, n.HotSlots, n.Now.Ops = Recent{}, 0, nil, 0 })
	for name, change := range map[string]change{
		"even load":    func(*Cluster, *Node, *Node) {},
		"idle":         idle,
		"no nodes":     func(c *Cluster, _, _ *Node) { c.Nodes = nil },
		"one node":     func(c *Cluster, _, _ *Node) { c.Nodes = c.Nodes[:1] },
		"no figures":   everywhere(func(n *Node) { n.NodeStats = NodeStats{} }),
		"few samples":  func(_ *Cluster, _, b *Node) { hot(b, Slot{Slot: 7, Ops: 30000, FewSamples: true}) },
		"no maxmemory": everywhere(func(n *Node) { n.MemoryLimit = 0 }),
		"little text":  everywhere(func(n *Node) { n.Compression = compressible(60 * mb) }),
		"an old node": func(_ *Cluster, a, b *Node) {
			a.Compression, b.Compression = compressible(300*mb), compressible(300*mb)
		},
		"a full cache": everywhere(func(n *Node) {
			n.Evicts, n.Now.MemoryUsed, n.Now.MemoryResident, n.Now.Evicted, n.Growth.Memory = true, gb-100, gb+50*mb, 5000, Trend{10, time.Minute}
		}),
		"a node has just started": func(c *Cluster, _, b *Node) {
			c.Moving, b.NodeStats = true, NodeStats{Capacity: b.Capacity, Growth: b.Growth}
			b.Growth.Memory = Trend{50 * mb, 20 * time.Second}
		},
		"slow growth":                  everywhere(func(n *Node) { n.Growth.Memory = Trend{100, 24 * time.Hour} }),
		"seconds tell nothing of days": everywhere(func(n *Node) { n.Growth.Memory = Trend{20 << 10, 15 * time.Second} }),
		"few requests, all for a key":  both(idle, func(_ *Cluster, _, b *Node) { hot(b, Slot{Ops: 50, Key: `"k"`, KeyOps: 50}) }),
		"a key was hot":                both(idle, func(_ *Cluster, _, b *Node) { hot(b, Slot{Ops: 5000, Key: `"k"`, KeyOps: 5000}); b.Now.Ops = 1 }),
		"shares are not known":         func(c *Cluster, _, b *Node) { c.Partial = true; hot(b, Slot{Ops: 9000}) },
		"load by weight":               func(_ *Cluster, _, b *Node) { b.Weight, b.SlotOps, b.SlotBytes = 3, 30000, 600*mb },
		"a drained node":               func(_ *Cluster, _, b *Node) { b.Inactive, b.NodeStats = true, NodeStats{Capacity: b.Capacity} },
		"all are equally slow":         everywhere(func(n *Node) { n.Recent.P99, n.Stalled, n.RoundTrip = 9000, 0.5, 200*n.RoundTrip }),
		"slower, but fast":             func(_ *Cluster, _, b *Node) { b.Recent.P50, b.Recent.P99, b.RoundTrip = 30, 500, 5*time.Millisecond },
		"one small pool":               both(everywhere(func(n *Node) { n.Now.Clients = 0 }), func(_ *Cluster, a, _ *Node) { a.Now.Clients = 51 }),
		"connections by weight":        func(_ *Cluster, _, b *Node) { b.Weight, b.SlotOps, b.SlotBytes, b.Now.Clients = 4, 40000, 800*mb, 400 },
		"a zone far away":              func(_ *Cluster, _, b *Node) { b.Zone, b.RoundTrip = "far", 50*time.Millisecond },
		"few slots in a rebalance":     both(fewSlots, func(c *Cluster, _, _ *Node) { c.Moving = true }),
		"replicas with TTLs":           both(fullOfReplicas, func(_ *Cluster, a, _ *Node) { a.Evicts = true }),
		"keys that rarely meet":        untagged(minUntaggedRuns - 1),
		"a queue on a single node":     both(untagged(500), func(c *Cluster, _, _ *Node) { c.Nodes = c.Nodes[1:2] }),
		"one node has no clients":      func(_ *Cluster, a, _ *Node) { a.Now.Clients = 0 },
	} {
		c := healthy()
		change(c, &c.Nodes[0], &c.Nodes[1])
		if got := Evaluate(c); got == nil || len(got) > 0 || Limits(c) == nil {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestSituations(t *testing.T) {
	var growing change = func(_ *Cluster, _, b *Node) { b.Growth.Memory = Trend{mb / 4, 15 * time.Minute} }
	for name, test := range map[string]struct {
		change change
		want   string // severity, kind and node of the only advice
		says   string // expected substrings, separated by |
	}{
		"memory grows":                     {growing, "warning memory-growing b", "in about 42 min|400MB of 1GB|15MB per minute|15 min|rejects writes|`maxmemory` to `2048mb` on this node"},
		"a script locks all slots briefly": {blocking(200 * time.Millisecond), "info blocking-script ", `Script "ab12" blocks|calls "keys"|Runs: 6|UNLINK`},
		"a script locks them for long":     {blocking(3 * time.Second), "warning blocking-script ", "longest took 3"},
		"a queue without a tag":            {untagged(500), "info hash-tag ", `"bull:mail"|500 runs|6.0 rounds|"{bull:mail}"`},
		"memory grows everywhere": {
			both(everywhere(func(n *Node) { n.Growth.Memory = Trend{mb / 8, time.Hour} }), growing), "warning memory-growing b", "Also affected: a, c.",
		},
		"memory grows fast":      {func(_ *Cluster, a, _ *Node) { a.Growth.Memory = Trend{10 * mb, time.Minute} }, "critical memory-growing a", "63 s"},
		"a cache fills":          {both(growing, everywhere(func(n *Node) { n.Evicts = true })), "info memory-growing b", "evicts keys|Act only if"},
		"a small machine":        {both(growing, everywhere(func(n *Node) { n.MemoryMachine = 3 * gb / 2 })), "warning memory-growing b", "too little for|add a node"},
		"no maxmemory":           {both(growing, everywhere(func(n *Node) { n.MemoryLimit = 0 })), "warning memory-growing b", "450MB of 8GB|kills|Set `maxmemory` to `6144mb`"},
		"maxmemory is too large": {func(_ *Cluster, _, b *Node) { b.Evicts, b.MemoryMachine = true, 480*mb }, "warning memory-full b", "94%|kills"},
		"full": {
			func(_ *Cluster, _, b *Node) { b.Now.MemoryUsed, b.Recent.Refused = gb, 12 }, "critical memory-full b", "OOM errors: 12.0|Raise `maxmemory`",
		},
		"one node is nearly full": {
			func(c *Cluster, _, b *Node) { c.Moving, b.Now.MemoryUsed, b.SlotBytes = true, 950*mb, 600*mb }, "warning memory-full b", "Free: 74MB|other nodes hold less",
		},
		"hot key": {
			func(_ *Cluster, _, b *Node) { hot(b, Slot{Slot: 7, Ops: 30000, Key: `"k"`, KeyOps: 27000}) },
			"warning hot-key b", `"k" is hot|27000 ops/s|45% of the cluster's 60000|slot 7|Split this key`,
		},
		"hot key, seen in few samples": {
			func(c *Cluster, _, b *Node) {
				c.Nodes[0].SlotOps, c.Nodes[2].SlotOps, b.SlotOps = 0, 0, 0
				c.Nodes[0].HotSlots, c.Nodes[2].HotSlots = nil, nil
				hot(b, Slot{Ops: 300, Key: `"k"`, KeyOps: 150, KeyError: 150})
			},
			"info hot-key b", "150 ops/s",
		},
		"hot slot": {
			func(_ *Cluster, _, b *Node) { hot(b, Slot{Slot: 7, Keys: 90, Ops: 30000, Key: `"{t}1"`, KeyOps: 400}) },
			"warning hot-slot b", `Slot 7|30000 ops/s|50%|90 keys|"{t}1"|hash tag`,
		},
		"slow commands":         {func(_ *Cluster, _, b *Node) { b.Recent.P99 = 30000 }, "warning slow-node b", "30ms (p99)|8µs|SLOWLOG"},
		"a node stalls":         {func(_ *Cluster, a, _ *Node) { a.Stalled = 0.6 }, "warning slow-node a", "60% of the time|0%|Check the host"},
		"a slow network":        {func(_ *Cluster, _, b *Node) { b.RoundTrip = 50 * time.Millisecond }, "warning slow-node b", "50ms|400µs|network"},
		"connections":           {func(_ *Cluster, _, b *Node) { b.Now.Clients = 900 }, "info uneven-connections b", "900 connections|nodes: 100|load balancer"},
		"busy with connections": {func(_ *Cluster, _, b *Node) { b.Now.Clients, b.Recent.CPU = 900, 1.2 }, "warning uneven-connections b", "120% of 200%"},
		"a slow node has handed over": {
			func(c *Cluster, a, b *Node) {
				b.Stalled, b.SlotOps, b.SlotBytes, b.Largest, b.HotSlots = 0.6, 0, 0, Slot{}, nil
				a.SlotOps, a.SlotBytes, b.Underloaded = 20000, 400*mb, true
			},
			"warning slow-node b", "Check the host",
		},
		"nodes share a machine": {
			both(growing, everywhere(func(n *Node) { n.Addr, n.MemoryMachine = "h:"+n.Addr, 4*gb })), "warning memory-growing h:b", "too little for|shared by 3 nodes",
		},
		"nodes share processors": {
			both(func(_ *Cluster, _, b *Node) { b.Recent.CPU = 1.9 }, everywhere(func(n *Node) { n.Addr, n.Processors = "h:"+n.Addr, 6 })),
			"warning processor h:b", "more CPU cores",
		},
		"no quorum":   {func(c *Cluster, _, _ *Node) { c.NoQuorum, c.Silent = true, []string{"d"} }, "critical node-silent d", "no quorum|recover"},
		"uneven load": {func(_ *Cluster, _, b *Node) { b.SlotOps = 30000 }, "info uneven-load b", "1.8 times|rebalance"},
		"a new node":  {func(_ *Cluster, _, b *Node) { b.SlotBytes, b.Largest = 0, Slot{} }, "info uneven-memory b", "much less|200MB|rebalance"},
		"a large slot": {
			func(_ *Cluster, _, b *Node) { b.SlotBytes, b.Largest = 900*mb, Slot{Slot: 7, Keys: 2, Bytes: 700 * mb} }, "info large-slot b", "Slot 7 holds 700MB in 2 keys",
		},
		"busy processors":    {everywhere(func(n *Node) { n.Recent.CPU = 1.9 }), "warning processor a", "190% of 200%|add a node|b, c"},
		"too few loops":      {func(_ *Cluster, _, b *Node) { b.Recent.CPU, b.Processors = 2.1, 8 }, "warning processor b", "--threads"},
		"a small container":  {func(_ *Cluster, _, b *Node) { b.Processors = 0.33 }, "warning processor b", "30% of 33%"},
		"load grows":         {func(_ *Cluster, _, b *Node) { b.Recent.CPU, b.Growth.Processor = 1, Trend{0.1 / 3600, 3 * time.Hour} }, "info processor b", "10 h"},
		"too many clients":   {func(_ *Cluster, _, b *Node) { b.MaxClients = 105 }, "warning clients b", "100 of 105|maxclients"},
		"connections leak":   {func(_ *Cluster, _, b *Node) { b.MaxClients, b.Growth.Clients = 400, Trend{0.1, time.Hour} }, "warning clients b", "50 min|360 connections"},
		"compressible text":  {everywhere(func(n *Node) { n.Compression = compressible(200 * mb) }), "info compression ", "50% of|600MB instead of 1.2GB|value-compression yes"},
		"a full disk":        {func(_ *Cluster, _, b *Node) { b.Now.DiskFree = mb }, "warning disk b", "1MB of 20GB"},
		"a node is down":     {func(c *Cluster, _, _ *Node) { c.Down = []string{"d"} }, "warning node-down d", "d is down|All slots are served|cachectl remove"},
		"a node is not well": {func(c *Cluster, _, _ *Node) { c.Silent = []string{"d"} }, "warning node-silent d", "d is not responding"},
		"slots are unserved": {
			func(c *Cluster, _, _ *Node) {
				c.Down = []string{"d", "e"}
				c.addStatus(&client.Status{Slots: client.SlotCounts{Unserved: 7, UnderReplicated: 9}})
			},
			"critical node-down d", "d, e are down|Unserved slots: 7|Under-replicated slots: 9",
		},
		"few slots, under load": {fewSlots, "warning uneven-slots b", "13 as primary|cachectl rebalance"},
		"few slots, no load":    {both(everywhere(func(n *Node) { n.NodeStats = NodeStats{} }), fewSlots), "warning uneven-slots b", "cachectl rebalance"},
		"replicas without TTLs": {fullOfReplicas, "warning memory-full b", "only keys with a TTL"},
	} {
		c := healthy()
		test.change(c, &c.Nodes[0], &c.Nodes[1])
		got := Evaluate(c)
		if len(got) != 1 || fmt.Sprintf("%s %s %s", got[0].Severity, got[0].Kind, got[0].Node) != test.want || len(got[0].Figures) == 0 {
			t.Errorf("%s: %+v, want %s", name, got, test.want)
			continue
		}
		for piece := range strings.SplitSeq(test.says, "|") {
			if !strings.Contains(fmt.Sprint(got[0]), piece) {
				t.Errorf("%s: %q is missing in %+v", name, piece, got[0])
			}
		}
	}
}

// If there is an empty node, the advice is to rebalance, not to add another node.
func TestEmptyNodeComesFirst(t *testing.T) {
	c := healthy()
	c.Nodes = append(c.Nodes, c.Nodes...)
	everywhere(func(n *Node) { n.Now.MemoryUsed, n.MemoryMachine, n.Recent.CPU = 950*mb, 3*gb/2, 1.9 })(c, nil, nil)
	c.Nodes = append(c.Nodes, Node{Addr: "new", Weight: 1})
	got := Evaluate(c)
	for _, a := range got {
		if !strings.HasPrefix(a.Action, "Run `cachectl rebalance`") {
			t.Errorf("%+v", a)
		}
	}
	if len(got) != 3 {
		t.Errorf("%+v", got)
	}
}

// Keys that periodically expire together never count as growth, but an underlying trend does.
func TestSawTooth(t *testing.T) {
	for _, period := range []int{30, 60, 270, 300, 600, 900, 3600} {
		for _, beneath := range []int{0, 50000} {
			read := func(s int) *resources.Reading {
				return &resources.Reading{Wall: time.Unix(int64(s), 0), Mono: time.Duration(s) * time.Second, MemoryUsed: int64(gb + s%period*(10*mb/period) + beneath*s)}
			}
			h, wrong := resources.NewHistory(read(0)), 0
			for s := 5; s <= 4*3600; s += 5 {
				if h.Add(read(s)); s > 3*3600 && s%35 == 0 {
					var f NodeStats
					if f.Summarize(h.Samples(resources.FineSpan), h.Samples(resources.CoarseSpan)); math.Abs(f.Growth.Memory.PerSecond-float64(beneath)) > float64(beneath)/5 {
						wrong++
					}
				}
			}
			if wrong > 0 {
				t.Errorf("a tooth each %d s, with %d bytes a second beneath: wrong at %d moments", period, beneath, wrong)
			}
		}
	}
}

// Urgent advice comes first, and a limit that will be reached soon precedes one that is merely close.
func TestOrder(t *testing.T) {
	c := healthy()
	c.Nodes[0].Recent.CPU, c.Nodes[1].SlotOps, c.Nodes[2].Growth.Memory = 1.8, 30000, Trend{2 * mb, time.Minute}
	var got []string
	for _, a := range Evaluate(c) {
		got = append(got, a.Kind)
	}
	for _, l := range Limits(c) {
		got = append(got, fmt.Sprintf("%s %s %.2f %d", l.Resource, l.Node, l.Share, l.Reached))
	}
	if want := []string{"memory-growing", "processor", "uneven-load", "memory c 0.39 312", "processor a 0.90 0", "clients a 0.01 0"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestGrowth feeds a real history with the memory at each second of a node's life.
func TestGrowth(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for name, test := range map[string]struct {
		age    int // seconds
		memory func(s int) int
		want   float64 // bytes per second, ±20%
	}{
		"just started":          {10, func(s int) int { return 1000 * s }, 0},
		"for 20 seconds":        {20, func(s int) int { return 1000 * s }, 1000},
		"for two days":          {2 * 86400, func(s int) int { return 1000 * s }, 1000},
		"with noise":            {900, func(s int) int { return gb + 1000*s + random.IntN(5000) }, 1000},
		"since half a minute":   {3600, func(s int) int { return gb + 1000*max(0, s-3570) }, 1000},
		"suddenly faster":       {3600, func(s int) int { return gb + 10*s + 1000*max(0, s-3450) }, 1000},
		"in a step each minute": {7200, func(s int) int { return gb + s/60*60000 }, 1000},
		"flat":                  {900, func(int) int { return gb }, 0},
		"shrinking":             {900, func(s int) int { return gb - 1000*s }, 0},
		"a load that has ended": {900, func(s int) int { return 1000 * min(s, 810) }, 0},
		"again after a flush":   {900, func(s int) int { return 1000 * (s % 600) }, 1000},
		"one jump":              {900, func(s int) int { return gb + s/895*gb }, 0},
		"copies arrive":         {30, func(s int) int { return 1000 * s }, 0},
	} {
		read := func(s int) *resources.Reading {
			r := &resources.Reading{Wall: time.Unix(int64(s), 0), Mono: time.Duration(s) * time.Second, MemoryUsed: int64(test.memory(s)), Slots: 8000}
			if name == "copies arrive" {
				r.Slots = 100 * s
			}
			return r
		}
		h := resources.NewHistory(read(0))
		for s := 5; s <= test.age; s += 5 {
			h.Add(read(s))
		}
		var f NodeStats
		f.Summarize(h.Samples(resources.FineSpan), h.Samples(resources.CoarseSpan))
		if got := f.Growth.Memory.PerSecond; got < 0.8*test.want || got > 1.2*test.want {
			t.Errorf("%s: %+v, want %v", name, f.Growth.Memory, test.want)
		}
	}
}

func TestRecentIgnoresOutlier(t *testing.T) {
	var f NodeStats
	if f.Summarize([]resources.Sample{{CPU: 2}, {CPU: 2}}, nil); f.Recent != (Recent{}) {
		t.Errorf("at the start: %+v", f.Recent)
	}
	if f.Summarize([]resources.Sample{{P99: 5}, {P99: 7}, {P99: 90000, CPU: 2}}, nil); f.Recent.P99 != 7 || f.Recent.CPU != 0 {
		t.Errorf("%+v", f.Recent)
	}
}

func TestStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for wait, want := range map[time.Duration]float64{0: 0, time.Millisecond: 0, 10 * time.Millisecond: 0.5, 990 * time.Millisecond: 0.99} {
			if got := stalled(t.Context(), func() { <-time.After(wait) }); got != want {
				t.Errorf("loops that take %v: %v, want %v", wait, got, want)
			}
		}
	})
}

func TestKeyText(t *testing.T) {
	if got := keyText(&stats.HotKey{Key: []byte("ä  `\x1b[2J\xff\n"), Length: 200, DB: 3}); got != `"ä\x20\x20\x60\x1b[2J\xff\n"... in database 3` {
		t.Error(got)
	}
}

func TestEvicts(t *testing.T) {
	for _, test := range []struct {
		policy         string
		keys, expiring int64
		can, volatile  bool
	}{
		{"noeviction", 100, 100, false, false},
		{"allkeys-lru", 0, 0, true, false},
		{"volatile-lru", 100, 10, true, true},
		{"volatile-lru", 100, 9, false, true},
		{"volatile-ttl", 0, 0, false, true},
	} {
		st := stats.Snapshot{EvictionPolicy: test.policy}
		st.Databases[3] = stats.DatabaseStats{Keys: test.keys, Expires: test.expiring}
		if can, volatile := evicts(st); can != test.can || volatile != test.volatile {
			t.Errorf("%+v: got %v, %v", test, can, volatile)
		}
	}
}
