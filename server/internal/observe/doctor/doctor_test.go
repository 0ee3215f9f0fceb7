package doctor

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/observe/resources"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// healthy returns a cluster with nodes a and b in one zone, and c in another.
func healthy() *Facts {
	f := &Facts{
		Status: client.Status{Replicas: 1}, Zones: []string{"east", "east", "west"},
		Slots: []admin.SlotRange{{End: 99, Primary: 0, Replicas: []int{2}}, {Start: 100, End: 16383, Primary: 2, Replicas: []int{1}}},
	}
	for i, addr := range []string{"a", "b", "c"} {
		f.Status.Nodes = append(f.Status.Nodes, client.NodeStatus{Addr: addr, State: client.StateUp, Weight: 1, Zone: f.Zones[i]})
		f.Nodes = append(f.Nodes, Node{
			Addr: addr, Version: "1", OpenFiles: 65536, WantedClients: 10000, Overcommit: []string{"0", "1", ""}[i], MemoryUsed: []int64{200, 200, 400}[i] << 20, Policy: "noeviction",
			Capacity: resources.Capacity{MemoryLimit: 768 << 20, MemoryMachine: 1 << 30, MaxClients: 10000},
		})
	}
	return f
}

func setPolicy(f *Facts, policy string) {
	for i := range f.Nodes {
		f.Nodes[i].Policy = policy
	}
}

func TestChoicesAreStated(t *testing.T) {
	for want, change := range map[string]func(*Facts){
		"a full node rejects writes":   func(*Facts) {},
		"evicts any key (allkeys-lfu)": func(f *Facts) { setPolicy(f, "allkeys-lfu") },
		"evicts keys with a TTL":       func(f *Facts) { setPolicy(f, "volatile-lru") },
		"because maxmemory is not set": func(f *Facts) { f.Nodes = f.Nodes[:1]; f.Nodes[0].MemoryLimit = 0 },
		"are not atomic across slots":  func(f *Facts) { f.Nodes[0].Choices = &Choices{} },
		"are atomic across slots":      func(f *Facts) { f.Nodes[0].Choices = &Choices{AtomicMultiKey: true} },
		"are ordered across slots":     func(f *Facts) { f.Nodes[0].Choices = &Choices{AtomicMultiKey: true, StrictOrder: true} },
		"No write waits for a replica": func(f *Facts) { f.Status.Replicas = 0 },
		"TLS is off":                   func(*Facts) {},
	} {
		f := healthy()
		change(f)
		if !slices.ContainsFunc(Examine(f), func(one Finding) bool { return one.Result == OK && strings.Contains(one.Text, want) }) {
			t.Errorf("no finding says %q", want)
		}
	}
}

// The production checklist names a check for some of its items. It must name each check, and no other.
func TestChecklistNamesEveryCheck(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/production.md")
	if err != nil {
		t.Fatal(err)
	}
	named, checks := map[string]bool{}, map[string]bool{}
	for _, cell := range regexp.MustCompile("(?m)\\| (`[a-z`, -]+`) \\|$").FindAllSubmatch(page, -1) {
		for name := range strings.SplitSeq(string(cell[1]), ", ") {
			named[strings.Trim(name, "`")] = true
		}
	}
	for _, one := range Examine(healthy()) {
		checks[one.Check] = true
	}
	if !maps.Equal(named, checks) {
		t.Errorf("the page names %v, but the checks are %v", slices.Sorted(maps.Keys(named)), slices.Sorted(maps.Keys(checks)))
	}
}

func TestExamine(t *testing.T) {
	inZone := func(zone string) func(*Facts) {
		return func(f *Facts) {
			for i := range f.Zones {
				f.Zones[i], f.Status.Nodes[i].Zone = zone, zone
			}
		}
	}
	for name, test := range map[string]struct {
		change func(*Facts)
		want   []string // prefixes of the findings that are not OK
	}{
		"healthy":    {func(*Facts) {}, nil},
		"open files": {func(f *Facts) { f.Nodes[1].OpenFiles, f.Nodes[1].MaxClients = 1024, 600 }, []string{"problem open-files [b] The limit of 1024 open files allows 600"}},
		"refused":    {func(f *Facts) { f.Nodes[1].Rejected = 1 }, []string{"note open-files [b]"}},
		"overcommit": {func(f *Facts) { f.Nodes[0].Overcommit, f.Nodes[2].Overcommit = "2", "2" }, []string{"problem overcommit [a c]"}},
		"a short grace period": {
			func(f *Facts) { f.Nodes[1].GracePeriod, f.Nodes[2].GracePeriod = 5*time.Second, 5*time.Second },
			[]string{"note shutdown [c] Handing off 400"},
		},
		"a short grace period without replicas": {
			func(f *Facts) { f.Status.Replicas, f.Nodes[2].GracePeriod = 0, 5*time.Second },
			[]string{"note slots", "problem shutdown [c]"},
		},
		"small disks": {
			func(f *Facts) {
				f.Status.Persistence.AppendOnly, f.Nodes[0].DiskTotal, f.Nodes[1].DiskTotal, f.Nodes[2].DiskTotal = true, 3<<30, 1<<30, 1<<30
			}, []string{"problem journal [c] The disk has", "note journal [b] The disk has"},
		},
		"set aside":     {func(f *Facts) { f.Nodes[1].JournalsAside = []string{"/x"} }, []string{"note journal [b] Journals were set aside"}},
		"waiting slots": {func(f *Facts) { f.Status.Waiting.Slots, f.Status.Slots.Unserved = 3, 3 }, []string{"problem slots [] 3 slots wait"}},
		"certificates": {
			func(f *Facts) {
				for i, days := range []int{31, 30, -1} {
					f.Nodes[i].TLS.Certificates = []stats.Certificate{{Role: "ca", NotAfter: f.Now.AddDate(0, 0, days)}}
				}
				f.Nodes[0].TLS.ReloadError = "bad"
			}, []string{"problem tls [a] Cannot reload", "note tls [b]", "problem tls [c] A TLS certificate (ca) expired"},
		},
		"an unfinished rotation": {
			func(f *Facts) {
				f.Status.Nodes[0].Bus = &client.BusStatus{Secrets: []string{"x", "y"}, TLS: "optional", Error: "bad"}
			},
			[]string{"problem tls [a] The cluster bus", "note tls [a] More", "note tls [a] The cluster bus"},
		},
		"clocks": {
			func(f *Facts) {
				f.Status.Nodes[2].ClockOffsetMillis = 1500
				f.Status.Problems = []client.Problem{{Kind: client.ProblemClockSkew, Nodes: []string{"c", "b"}, Text: "the clock of c is ahead", Action: "Run NTP."}}
			}, []string{"problem clocks [c b] The clock of c is ahead"},
		},
		"clocks differ a little": {func(f *Facts) { f.Status.Nodes[1].ClockOffsetMillis = 200 }, []string{"note clocks [b a] The clock of b is 200ms ahead"}},
		"versions":               {func(f *Facts) { f.Nodes[1].Version = "2" }, []string{"problem versions [] Nodes run different versions: 1 on a, c; 2 on b."}},
		"an old node":            {func(f *Facts) { f.Nodes, f.Older = f.Nodes[:2], []string{"c"} }, []string{"note nodes [c]", "problem versions"}},
		"a dead node": {
			func(f *Facts) { f.Nodes, f.Silent, f.Status.Slots.UnderReplicated = f.Nodes[1:], []string{"a"}, 9 }, []string{"problem nodes [a]", "problem slots [] 9 slots"},
		},
		"no quorum":                   {func(f *Facts) { f.Status.UnknownSince, f.Status.Slots.Unserved = 1, 16384 }, []string{"problem nodes", "problem slots [] 16384 slots are not"}},
		"no replicas":                 {func(f *Facts) { f.Status.Replicas = 0 }, []string{"note slots"}},
		"replicas in one zone":        {func(f *Facts) { f.Slots[0].Replicas[0] = 1 }, []string{"problem zones [] 100 slots"}},
		"two replicas":                {func(f *Facts) { f.Slots[0].Replicas = []int{1, 2} }, nil},
		"no zones":                    {inZone(""), nil},
		"one zone":                    {inZone("east"), []string{"note zones"}},
		"no maxmemory":                {func(f *Facts) { f.Nodes[0].MemoryLimit = 0 }, []string{"note memory [a]"}},
		"maxmemory too high":          {func(f *Facts) { f.Nodes[0].MemoryLimit = 1 << 30 }, []string{"problem memory [a] maxmemory is 1GB of 1GB"}},
		"no capacity for a loss":      {func(f *Facts) { f.Nodes[2].MemoryLimit = 450 << 20; inZone("")(f) }, []string{"problem memory [c] If another node fails, this node needs 500MB"}},
		"replicas stay in their zone": {func(f *Facts) { f.Nodes[2].MemoryLimit = 450 << 20 }, nil},
		"no capacity in the zone":     {func(f *Facts) { f.Nodes[0].MemoryLimit = 350 << 20 }, []string{"problem memory [a] If another node fails, this node needs 400MB"}},
		"no margin for a repair":      {func(f *Facts) { f.Nodes[0].MemoryLimit = 430 << 20 }, []string{"problem memory [a] If another node fails"}},
		"no capacity for a zone's loss": {
			func(f *Facts) {
				f.Status.Nodes = append(f.Status.Nodes, client.NodeStatus{Addr: "d", State: client.StateUp, Zone: "north"})
				f.Nodes = append(f.Nodes, f.Nodes[2])
				f.Nodes[3].Addr, f.Nodes[3].MemoryLimit = "d", 620<<20
			}, []string{"problem memory [d] If another zone fails, this node needs 600MB"},
		},
		"no capacity for a machine's loss": {
			func(f *Facts) {
				inZone("")(f)
				f.Status.Nodes = append(f.Status.Nodes, client.NodeStatus{Addr: "d", State: client.StateUp})
				for i, machine := range []string{"A", "A", "B", "C"} {
					f.Status.Nodes[i].Machine = machine
				}
				f.Nodes = append(f.Nodes, f.Nodes[2])
				f.Nodes[3].Addr, f.Nodes[3].MemoryLimit = "d", 620<<20
			}, []string{"problem memory [d] If another machine fails, this node needs 600MB"},
		},
		"machines": {
			func(f *Facts) {
				f.Status.Problems = []client.Problem{{Kind: client.ProblemSharedMachine, Text: "slots", Action: "Act."}, {Kind: client.ProblemMachineQuorum, Text: "votes"}}
			}, []string{"problem machines [] Slots.", "note machines [] Votes."},
		},
		"a dead node of an old version": {
			func(f *Facts) {
				n := f.Status.Nodes
				n[0].State, n[0].Level, n[1].Level, n[2].Level = client.StateDown, 16, 17, 17
			}, []string{"problem versions [a] This dead member holds the protocol level at 16"},
		},
		"a held level":             {func(f *Facts) { f.Status.PreserveDowngrade = "0.4.0" }, []string{"note versions [] The protocol level is held"}},
		"a compressed journal":     {func(f *Facts) { f.Nodes[0].JournalCompressed = true }, nil},
		"a level that is not held": {func(f *Facts) { f.Status.PreserveDowngrade, f.Status.DowngradeObstacle = "0.4.0", "x" }, []string{"problem versions [] preserve-downgrade has no effect"}},
		"journals that a downgrade would lose": {
			func(f *Facts) {
				f.Status.PreserveDowngrade, f.Nodes[0].JournalCompressed = "0.3.0", true
			}, []string{"note versions", "problem versions [a] The journal is compressed"},
		},
		"problems of the status": {
			func(f *Facts) {
				f.Status.Problems = []client.Problem{{Kind: client.ProblemZoneQuorum, Text: "zone east"}, {Kind: client.ProblemLinkCut, Text: "cut", Action: "Fix it."}}
			}, []string{"problem links [] Cut.", "note zones [] Zone east."},
		},
		"a light node takes little": {
			func(f *Facts) {
				f.Nodes[2].MemoryLimit, f.Status.Nodes[0].Weight, f.Status.Nodes[1].Weight = 480<<20, 9, 9
				inZone("")(f)
			}, nil,
		},
		"nodes share a machine":          {func(f *Facts) { f.Nodes[0].Addr, f.Nodes[1].Addr = "h:1", "h:2" }, []string{"note memory [h:1 h:2] The 2 nodes"}},
		"a full cache":                   {func(f *Facts) { setPolicy(f, "allkeys-lru"); f.Nodes[0].MemoryLimit = 200 << 20 }, []string{"note durability [a] The cache is too full"}},
		"a full cache with two replicas": {func(f *Facts) { setPolicy(f, "allkeys-lru"); f.Nodes[0].MemoryLimit, f.Status.Replicas = 200<<20, 2 }, nil},
		"different policies":             {func(f *Facts) { f.Nodes[1].Policy = "allkeys-lru" }, []string{"note eviction [] Nodes have different eviction policies: allkeys-lru on b; noeviction on a, c."}},
		"choices": {
			func(f *Facts) {
				f.Nodes[0].Choices, f.Nodes[1].Choices = &Choices{AsyncAcks: true, ServesHTTP: true}, &Choices{AtomicMultiKey: true}
			}, []string{"note durability [a] With acks primary", "note atomicity [a]", "note monitoring [b]"},
		},
		"different orders": {
			func(f *Facts) {
				f.Nodes[0].Choices = &Choices{ServesHTTP: true, AtomicMultiKey: true}
				f.Nodes[1].Choices = &Choices{ServesHTTP: true, AtomicMultiKey: true, StrictOrder: true}
			}, []string{"note atomicity [a] Pipelines are not ordered"},
		},
		"disk":       {func(f *Facts) { f.Status.Nodes[0].Disk = "full" }, []string{"problem disk [a]"}},
		"user edits": {func(f *Facts) { f.Status.Nodes[0].UserEditsPending = true }, []string{"problem passwords [a]"}},
		"open":       {func(f *Facts) { f.Status.Nodes[0].Open, f.Status.Nodes[1].OpenBus = true, true }, []string{"problem passwords [a]", "problem passwords [b]"}},
	} {
		f := healthy()
		test.change(f)
		var got []string
		for _, one := range Examine(f) {
			if one.Nodes == nil || one.Text == "" || one.Result == Problem && one.Action == "" {
				t.Errorf("%s: something is missing in %+v", name, one)
			}
			if one.Result != OK {
				got = append(got, fmt.Sprintf("%s %s %v %s", one.Result, one.Check, one.Nodes, one.Text))
			}
		}
		right := len(got) == len(test.want)
		for i := 0; right && i < len(got); i++ {
			right = strings.HasPrefix(got[i], test.want[i])
		}
		if !right {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}
