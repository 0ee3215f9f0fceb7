package admin

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/command"
)

func TestClusterNodes(t *testing.T) {
	a := newAdmin(t)
	want := strings.Join([]string{
		idA + " 10.0.0.1:7000@17000 myself,master - 0 0 42 connected 0-100 16001",
		idB + " 10.0.0.2:7001@17001 master,fail? - 0 6 42 connected 101-16000",
		idC + " 10.0.0.3:7002@17002 slave " + idA + " 0 0 42 connected",
		idD + " 10.0.0.4:7003@17003 master,fail - 3 0 42 disconnected",
		"",
	}, "\n")
	text, _ := parseReply(t, []byte(a.do("CLUSTER NODES")))
	if diff := cmp.Diff(want, text); diff != "" {
		t.Errorf("CLUSTER NODES (-want +got):\n%s", diff)
	}
}

func TestClusterSlots(t *testing.T) {
	a := newAdmin(t)
	node := func(host string, port int64, id string) []any { return []any{host, port, id, []any{}} }
	nodeA, nodeB, nodeC := node("10.0.0.1", 7000, idA), node("10.0.0.2", 7001, idB), node("10.0.0.3", 7002, idC)
	nodeA[3] = []any{"availability-zone", "z1"}
	want := []any{ // each node appears as a primary before it appears as a replica
		[]any{int64(100), int64(100), nodeA, nodeC},
		[]any{int64(101), int64(16000), nodeB, nodeA},
		[]any{int64(0), int64(99), nodeA, nodeB},
		[]any{int64(16001), int64(16001), nodeA, nodeB},
	}
	got, rest := parseReply(t, []byte(a.do("CLUSTER SLOTS")))
	if diff := cmp.Diff(any(want), got); diff != "" || len(rest) > 0 {
		t.Errorf("CLUSTER SLOTS (-want +got), and %q after it:\n%s", rest, diff)
	}
	a.node.topology.Slots = []SlotRange{
		{Start: 0, End: 9, Primary: 0, Replicas: []int{1}, Lagging: []int{2}},
		{Start: 10, End: 16000, Primary: 0, Replicas: []int{1}},
		{Start: 16001, End: 16099, Primary: 0, Replicas: []int{1, 2}},
		{Start: 16100, End: 16383, Primary: 0, Replicas: []int{2, 1}},
	}
	want = []any{[]any{int64(0), int64(16000), nodeA, nodeB}, []any{int64(16001), int64(16383), nodeA, nodeB, nodeC}}
	got, _ = parseReply(t, []byte(a.do("CLUSTER SLOTS")))
	if diff := cmp.Diff(any(want), got); diff != "" {
		t.Errorf("CLUSTER SLOTS with neighbours that differ in replicas that are not in sync (-want +got):\n%s", diff)
	}
	a.do("HELLO 3")
	if reply := a.do("CLUSTER SLOTS"); strings.Count(reply, "%0\r\n") != 3 || strings.Count(reply, "%1\r\n") != 2 {
		t.Errorf("in RESP3 the metadata of each node is a map: %q", reply)
	}
}

// TestPrimariesComeFirst checks that CLUSTER SLOTS first names each primary in that role, and loses no slot or replica.
func TestPrimariesComeFirst(t *testing.T) {
	for name, ranges := range map[string][]slots.Range{
		"a pair":  {{Start: 0, End: 9, Primary: 0, Replicas: []int{1}}, {Start: 10, End: 16383, Primary: 1, Replicas: []int{0}}},
		"a round": {{Start: 0, End: 0, Primary: 0, Replicas: []int{1}}, {Start: 1, End: 5, Primary: 1, Replicas: []int{2}}, {Start: 6, End: 7, Primary: 2, Replicas: []int{0}}},
		"two pairs and a standby": {
			{Start: 0, End: 3, Primary: 0, Replicas: []int{1}},
			{Start: 4, End: 5, Primary: -1},
			{Start: 6, End: 8, Primary: 1, Replicas: []int{0}},
			{Start: 9, End: 10, Primary: 3, Replicas: []int{2}},
			{Start: 11, End: 12, Primary: 2, Replicas: []int{3}},
			{Start: 13, End: 13, Primary: 2, Replicas: []int{4}},
		},
		"single slots": {{Start: 0, End: 0, Primary: 0, Replicas: []int{1, 2}}, {Start: 1, End: 1, Primary: 1, Replicas: []int{0, 2}}, {Start: 2, End: 2, Primary: 2, Replicas: []int{0, 1}}},
		"nothing":      {{Start: 0, End: 16383, Primary: -1}},
	} {
		top := &Topology{Nodes: make([]TopologyNode, 5)}
		want, got := map[uint16]string{}, map[uint16]string{}
		primary := map[int]bool{}
		for _, r := range ranges {
			for slot := r.Start; r.Primary >= 0 && slot <= r.End; slot++ {
				want[slot], primary[r.Primary] = fmt.Sprint(r.Primary, r.Replicas), true
			}
		}
		role := map[int]bool{}
		for _, r := range top.primariesFirst(ranges) {
			role[r.Primary] = true
			for _, rep := range r.Replicas {
				if primary[rep] && !role[rep] && !r.primaryOnly {
					t.Errorf("%s: node %d is named as a replica first", name, rep)
				}
			}
			if r.primaryOnly && r.Start != r.End {
				t.Errorf("%s: slots %d to %d have no replicas by their row", name, r.Start, r.End)
			}
			for slot := r.Start; slot <= r.End; slot++ {
				if got[slot] != "" {
					t.Errorf("%s: slot %d is there twice", name, slot)
				}
				got[slot] = fmt.Sprint(r.Primary, r.Replicas)
			}
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

// TestShardPorts checks that the CLUSTER commands advertise shard ports where they exist.
func TestShardPorts(t *testing.T) {
	a := newAdmin(t)
	for i := range a.node.topology.Nodes[:3] {
		a.node.topology.Nodes[i].ShardPort = 12000 + i
	}
	for _, line := range []string{"CLUSTER NODES", "CLUSTER SLOTS", "CLUSTER SHARDS", "CLUSTER REPLICAS " + idA} {
		reply := a.do(line)
		if !strings.Contains(reply, "12001") || strings.Contains(reply, "7001@") || strings.Contains(reply, ":7001\r") {
			t.Errorf("%s: %q", line, reply)
		}
	}
	if reply := a.do("CLUSTER NODES"); !strings.Contains(reply, "10.0.0.4:7003@") {
		t.Errorf("a node without one keeps its client port: %q", reply)
	}
}

func TestClusterShards(t *testing.T) {
	a := newAdmin(t)
	a.do("HELLO 3")
	v, rest := parseReply(t, []byte(a.do("CLUSTER SHARDS")))
	if len(rest) > 0 {
		t.Errorf("after the reply: %q", rest)
	}
	var got []string
	for _, s := range v.([]any) {
		p := s.(pairs)
		line := fmt.Sprint(p[0][1])
		for _, n := range p[1][1].([]any) {
			f := n.(pairs)
			if f[0][0] != "id" || f[4][0] != "role" || f[6][0] != "health" {
				t.Fatalf("the fields of a node: %v", f)
			}
			line += fmt.Sprint(" ", f[0][1].(string)[:1], " ", f[2][1], ":", f[1][1], " ", f[4][1], " ", f[6][1])
		}
		got = append(got, line)
	}
	want := []string{
		"[0 100 16001 16001] a 10.0.0.1:7000 master online c 10.0.0.3:7002 replica online d 10.0.0.4:7003 replica fail",
		"[101 16000] b 10.0.0.2:7001 master online",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("CLUSTER SHARDS (-want +got):\n%s", diff)
	}
}

func TestClusterInfoAndLinks(t *testing.T) {
	a := newAdmin(t)
	a.node.stats.BusSent, a.node.stats.BusRecv = 11, 12
	a.expect("CLUSTER INFO", "$318|cluster_state:ok|cluster_slots_assigned:16002|cluster_slots_ok:102|cluster_slots_pfail:15900|"+
		"cluster_slots_fail:0|cluster_known_nodes:4|cluster_size:2|cluster_current_epoch:42|cluster_my_epoch:42|"+
		"cluster_stats_messages_sent:11|cluster_stats_messages_received:12|total_cluster_links_buffer_limit_exceeded:0||")
	a.expect("CLUSTER LINKS", "*2|*12|$9|direction|$2|to|$4|node|$40|"+idB+"|$11|create-time|:5|$6|events|$1|r|"+
		"$21|send-buffer-allocated|:0|$16|send-buffer-used|:0|*12|$9|direction|$2|to|$4|node|$40|"+idC+"|$11|create-time|:0|"+
		"$6|events|$2|rw|$21|send-buffer-allocated|:10|$16|send-buffer-used|:10|")
	a.expect("CLUSTER MYID", "$40|"+idA+"|")
	a.expect("CLUSTER STATUS", `$11|{"epoch":7}|`)
}

// TestClusterShapeAsRedis compares the CLUSTER replies of a one-node cluster with Redis.
func TestClusterShapeAsRedis(t *testing.T) {
	for _, proto := range []string{"2", "3"} {
		redis := startRedis(t, "--cluster-enabled", "yes", "--cluster-port", freePort(t), "--cluster-announce-ip", "10.0.0.1",
			"--cluster-announce-port", "7000", "--cluster-announce-bus-port", "17000")
		redis.do("CLUSTER ADDSLOTSRANGE 0 5000 5002 16382")
		redis.do("HELLO " + proto)
		id, _ := parseReply(t, []byte(redis.do("CLUSTER MYID")))
		a := newAdmin(t)
		a.do("HELLO " + proto)
		a.node.topology = Topology{
			Nodes: []TopologyNode{{ID: id.(string), Host: "10.0.0.1", Port: 7000, BusPort: 17000, State: NodeUp}},
			Slots: []SlotRange{{Start: 0, End: 5000}, {Start: 5001, End: 5001, Primary: -1}, {Start: 5002, End: 16382}},
		}
		compare := func(asks ...string) {
			for _, ask := range asks {
				if want, got := redis.do("CLUSTER "+ask), a.do("CLUSTER "+ask); want != got {
					t.Errorf("CLUSTER %s\n got %q\nwant %q", ask, got, want)
				}
			}
		}
		compare("MYID", "INFO", "NODES", "SLOTS", "SHARDS", "LINKS")
		for _, tc := range [][2]string{{endpointUnknown, ""}, {endpointUnknown, "a.test"}, {"ip", "b.test"}, {endpointHostname, "c.test"}} {
			a.node.topology.EndpointType, a.node.topology.Nodes[0].Hostname = tc[0], tc[1]
			redis.do(fmt.Sprintf("CONFIG SET cluster-preferred-endpoint-type %s cluster-announce-hostname %q", tc[0], tc[1]))
			compare("NODES", "SLOTS", "SHARDS")
		}
	}
}

func TestMissingHostnameFallsBackToIP(t *testing.T) {
	for _, ask := range []string{"CLUSTER SLOTS", "CLUSTER SHARDS"} {
		a := newAdmin(t)
		want := a.do(ask)
		a.node.topology.EndpointType = endpointHostname
		if got := a.do(ask); got != want {
			t.Errorf("%s\n got %q\nwant %q", ask, got, want)
		}
	}
}

func TestLongHostnames(t *testing.T) {
	a, name := newAdmin(t), strings.Repeat("h", 255)
	top := &a.node.topology
	for i := range top.Nodes {
		top.Nodes[i].Hostname = name
	}
	if got := a.do("CLUSTER REPLICAS " + idA); !strings.Contains(got, "@17002,"+name+" slave") {
		t.Errorf("CLUSTER REPLICAS lacks the hostname: %q", got)
	}
	top.Slots = nil
	for i := range slots.Count {
		top.Slots = append(top.Slots, SlotRange{Start: uint16(i), End: uint16(i), Primary: i % 3, Replicas: []int{(i + 1) % 3}})
	}
	for _, top.EndpointType = range []string{"ip", endpointHostname, endpointUnknown} {
		if got, limit := len(a.do("CLUSTER SLOTS")), slotsBytesPerNode*len(top.Nodes); got > limit {
			t.Errorf("%s: CLUSTER SLOTS has %d bytes, want at most %d", top.EndpointType, got, limit)
		}
	}
}

func TestKeysInSlot(t *testing.T) {
	a := newAdmin(t)
	want := map[string]bool{}
	for i := range 3000 {
		key := fmt.Sprintf("12:%d", i)
		want[key] = true
		a.put(key, "v")
	}
	a.put("13:x", "v")
	a.expect("CLUSTER COUNTKEYSINSLOT 12", ":3000|")
	a.expect("CLUSTER COUNTKEYSINSLOT 13", ":1|")
	a.expect("CLUSTER COUNTKEYSINSLOT 14", ":0|")
	for _, n := range []int{0, 1, 255, 256, 257, 2999, 3000, 5000} {
		v, _ := parseReply(t, []byte(a.do(fmt.Sprintf("CLUSTER GETKEYSINSLOT 12 %d", n))))
		keys := v.([]any)
		seen := map[string]bool{}
		for _, k := range keys {
			if !want[k.(string)] || seen[k.(string)] {
				t.Fatalf("with count %d: %v is twice there or not in the slot", n, k)
			}
			seen[k.(string)] = true
		}
		if len(keys) != min(n, 3000) {
			t.Errorf("with count %d: %d keys", n, len(keys))
		}
	}
	a.do("SELECT 1")
	a.expect("CLUSTER COUNTKEYSINSLOT 12", ":0|")
}

// TestSlotArg checks that a command with a valid slot argument is routed by it, and an invalid one runs locally.
func TestSlotArg(t *testing.T) {
	for _, tc := range []struct {
		command string
		slot    uint16
		ok      bool
		slow    bool
	}{
		{"CLUSTER COUNTKEYSINSLOT 16383", 16383, true, false},
		{"CLUSTER COUNTKEYSINSLOT 16384", 0, false, false},
		{"CLUSTER COUNTKEYSINSLOT -1", 0, false, false},
		{"CLUSTER COUNTKEYSINSLOT x", 0, false, false},
		{"CLUSTER GETKEYSINSLOT 5 10", 5, true, false},
		{"CLUSTER GETKEYSINSLOT 5 100000", 5, true, true},
	} {
		args := splitArgs(t, tc.command)
		row := testTable.Lookup(args)
		slot, ok := row.SlotArg(args)
		slow := row.SlowIf != nil && row.SlowIf(args)
		if slot != tc.slot || ok != tc.ok || slow != tc.slow || row.Route != command.Local {
			t.Errorf("%s: slot %d %v, slow %v", tc.command, slot, ok, slow)
		}
	}
}

// scattered returns a topology of n nodes in which adjacent slots rarely have the same primary.
func scattered(n int) *Topology {
	t := &Topology{OK: true}
	for i := range n {
		t.Nodes = append(t.Nodes, TopologyNode{ID: fmt.Sprintf("%040d", i), Host: "10.0.0.1", Port: 7000 + i, State: NodeUp})
	}
	for s := range 16384 {
		p := (s * 7) % n
		t.Slots = append(t.Slots, SlotRange{Start: uint16(s), End: uint16(s), Primary: p, Replicas: []int{(p + 1 + s%(n-1)) % n}})
	}
	return t
}

func BenchmarkClusterViews(b *testing.B) {
	for _, view := range []string{"SLOTS", "SHARDS", "NODES"} {
		b.Run(view, func(b *testing.B) {
			a := newAdmin(b)
			a.node.topology = *scattered(5)
			args := splitArgs(b, "CLUSTER "+view)
			for b.Loop() {
				b.SetBytes(int64(len(a.run(args))))
			}
		})
	}
}

func TestClusterRecover(t *testing.T) {
	a := newAdmin(t)
	a.expect("CLUSTER RECOVER PLAN", `$11|{"plan":""}|`)
	a.expect("CLUSTER RECOVER START ab", `$13|{"plan":"ab"}|`)
	a.expect("CLUSTER RECOVER START old", "-ERR other nodes answer now|")
	for _, wrong := range []string{"START", "PLAN ab", "START ab cd", "STOP"} {
		a.expect("CLUSTER RECOVER "+wrong, "-ERR syntax error|")
	}
}

// TestClusterSlotsIsShort checks that the reply stays small for fragmented maps, covers all slots, and names no false
// replica.
func TestClusterSlotsIsShort(t *testing.T) {
	for name, test := range map[string]struct {
		runLength int // slots in a row that have the same primary
		copies    int // minimum number of replica entries, counted per slot
	}{
		"some slots lack a replica, so ranges are joined":                                              {6000, 16384 / 4},
		"primaries take turns, so the shortest ranges name no replicas":                                {30, 0},
		"each slot has another primary than the next, so some are named under that of their neighbour": {1, 0},
	} {
		t.Run(name, func(t *testing.T) { clusterSlotsIsShort(t, test.runLength, test.copies) })
	}
}

// clusterSlotsIsShort tests a map in which every 10th slot lacks one replica, and every 100th the other.
func clusterSlotsIsShort(t *testing.T, runLength, least int) {
	a := newAdmin(t)
	top := scattered(3)
	top.Slots = nil
	for s := range 16384 {
		p := s / runLength % 3
		r := SlotRange{Start: uint16(s), End: uint16(s), Primary: p, Replicas: []int{(p + 1) % 3, (p + 2) % 3}}
		if s%10 == 0 {
			r.Replicas = r.Replicas[:1]
		}
		if s%100 == 7 {
			r.Replicas = r.Replicas[1:]
		}
		top.Slots = append(top.Slots, r)
	}
	a.node.topology = *top
	reply := a.do("CLUSTER SLOTS")
	if len(reply) > 3*slotsBytesPerNode+1000 {
		t.Errorf("it has %d bytes for 3 nodes", len(reply))
	}
	rows, _ := parseReply(t, []byte(reply))
	seen, copies := 0, 0
	for _, row := range rows.([]any) {
		row := row.([]any)
		for s := row[0].(int64); s <= row[1].(int64); s++ {
			seen++
			slot := &top.Slots[s]
			if id := row[2].([]any)[2]; runLength > 1 && id != top.Nodes[slot.Primary].ID {
				t.Fatalf("slot %d has the primary %v", s, id)
			}
			for _, n := range row[3:] {
				copies++
				if !slices.ContainsFunc(slot.Replicas, func(r int) bool { return top.Nodes[r].ID == n.([]any)[2] }) {
					t.Fatalf("slot %d has no replica at %v", s, n)
				}
			}
		}
	}
	if seen != 16384 || copies < least {
		t.Errorf("it names %d slots, and replicas of %d", seen, copies)
	}
}

func TestFailureReports(t *testing.T) {
	a := newAdmin(t)
	for id, want := range map[string]string{idA: ":0\r\n", idB: ":1\r\n", idD: ":1\r\n"} {
		if got := a.do("CLUSTER COUNT-FAILURE-REPORTS " + id); got != want {
			t.Errorf("%s: %q, want %q", id, got, want)
		}
	}
}
