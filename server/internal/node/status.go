package node

import (
	"cmp"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

// clusterState is what one node knows about the cluster: its own map, and the leader's latest view.
type clusterState struct {
	self     ring.NodeID
	m        *ring.Map
	view     *control.View
	leased   bool
	replicas int // configured replicas per slot
	now      time.Time

	unlinked map[ring.NodeID]bool // the peers to which this node has no link

	importMode  bool
	persistence client.Persistence
	journal     control.JournalStatus // this node's
}

// statusJSON returns the reply to CLUSTER STATUS.
func (s *Server) statusJSON() []byte {
	c := s.opt.Cluster
	state := clusterState{self: s.opt.Self.ID, m: c.Map(), view: c.View(), leased: s.leased(), replicas: c.Replicas(), now: time.Now()}
	state.persistence, state.journal = s.persistenceSettings(), s.ownJournal()
	state.unlinked = s.unlinkedPeers(state.m)
	state.importMode = s.opt.Keyspace.ImportMode()
	st := state.status()
	st.PreserveDowngrade, st.DowngradeObstacle = c.PreservedRelease()
	st.Operations = s.clusterOperations(state.m, state.view).Running()
	text, err := json.Marshal(st)
	if err != nil {
		return []byte("{}") // unreachable: the type always marshals
	}
	return text
}

func (s *Server) unlinkedPeers(m *ring.Map) map[ring.NodeID]bool {
	unlinked := map[ring.NodeID]bool{}
	for i := range m.Nodes {
		if id := m.Nodes[i].ID; id != s.opt.Self.ID && s.proxy.Peer(id).Links.Load() == 0 {
			unlinked[id] = true
		}
	}
	return unlinked
}

func (c *clusterState) status() *client.Status {
	st := &client.Status{
		Epoch: c.m.Epoch, UnknownSince: c.view.NoQuorumSince, Needed: string(c.view.SoleVoter), Replicas: c.replicas,
		Persistence: c.persistence, Restoring: c.journal.State.Restoring(), Nodes: make([]client.NodeStatus, len(c.m.Nodes)),
		LastLoss: c.view.Loss.At, LossPending: c.view.MayMissLoss(c.m), RollbackEpoch: control.RollbackEpoch(c.m),
	}
	if c.view.NoQuorumSince == 0 {
		st.Leader, st.Placing = string(c.view.Leader), c.view.Placing
		if w := &c.view.Waiting; w.Slots > 0 {
			st.Waiting = client.WaitingSlots{Slots: w.Slots, Ranges: w.Ranges, Reason: w.Reason(c.m), Stuck: w.Stranded + w.Damaged}
		}
	}
	if r := c.m.Rebalance; r.Running() {
		st.Rebalance = client.RunningRebalance{Slots: r.Slots, SlotsDone: c.m.Progress().Slots}
	}
	var orphaned int
	st.Slots, orphaned = c.countSlots()
	st.Slots.Unserved = max(st.Slots.Unserved, st.Waiting.Slots) // a primary that is restoring counts as up
	settled := st.Slots == client.SlotCounts{Assigned: ring.Slots} && !st.Placing && !c.m.Rebalance.Running() && c.view.Epoch == c.m.Epoch
	for i, count := range c.m.Counts() {
		st.Nodes[i] = c.nodeStatus(&c.m.Nodes[i], count)
		st.Nodes[i].Underloaded = settled && c.view.Nodes[c.m.Nodes[i].ID].Underloaded
	}
	slices.SortStableFunc(st.Nodes, func(a, b client.NodeStatus) int { return compareAddrs(a.Addr, b.Addr) })
	st.ShortOfMemory = min(c.view.NoCapacity, st.Slots.UnderReplicated)
	st.ImportMode, st.ImportLeases = c.importMode, len(control.ImportLeases(c.m))
	st.Problems = c.problems(st)
	st.Health = c.health(st, orphaned)
	return st
}

func (c *clusterState) nodeStatus(n *ring.Node, count ring.Count) client.NodeStatus {
	v, state := c.view.Nodes[n.ID], c.view.StateOf(n.ID, c.self)
	st := client.NodeStatus{
		ID: string(n.ID), Addr: n.Addr, Hostname: v.Hostname, ShardAddr: addrAt(n, v.ShardPort), State: string(state), PID: v.PID, Version: v.Version,
		Leader: c.view.Leads(n.ID), Voter: v.Voter, Weight: n.Weight, Zone: n.Zone, PrimarySlots: count.Primaries, ReplicaSlots: count.Replicas,
		Drained: state == control.StateDraining && count == ring.Count{}, Disk: v.Disk, Open: v.Open, OpenBus: v.OpenBus,
		Machine: v.Machine, SlowDisk: v.SlowDisk, Degraded: v.Degraded, Level: v.Level, UserEditsPending: v.UserEditsPending,
	}
	st.TLSAddr, st.TLSShardAddr, st.TLSOnly = addrAt(n, v.TLSPorts.Port), addrAt(n, v.TLSPorts.ShardPort), v.TLSPorts.Only
	if v.State == control.StateDown {
		st.DownSince = v.Outage.Since
	}
	if state == control.StateDown {
		st.ReplacedBy = string(v.ReplacedBy)
	}
	if state != control.StateDown && state != control.StateUnknown { // otherwise the last report is out of date
		st.Keys, st.MemoryBytes, st.OpsPerSec = v.Keys, v.MemoryBytes, float64(v.OpsPerSec)
		st.ClockOffsetMillis, st.SyncBytes = v.ClockOffset.Milliseconds(), v.SyncBytes
		st.Journal = journalStatus(v.Journal, c.persistence.AppendOnly)
		if b := v.Bus; b.TLS != "" {
			st.Bus = &client.BusStatus{Secrets: strings.Fields(b.Secrets), TLS: b.TLS, CAs: strings.Fields(b.CAs), Issuer: b.Issuer, Error: b.Error, WaitingFor: b.WaitingFor}
		}
		if v.Version != "" { // older nodes may have no start time
			st.UptimeSec = max(1, int64(c.now.Sub(control.StartTime(n)).Seconds()))
		}
	}
	if n.ID == c.self {
		st.Journal = journalStatus(c.journal, c.persistence.AppendOnly)
	}
	return st
}

// countSlots counts the slots by state. Without a lease all are unserved, because the node cannot know better. A slot
// is orphaned if its primary is down and no in-sync replica is left to take over.
func (c *clusterState) countSlots() (n client.SlotCounts, orphaned int) {
	down, eligible := make([]bool, len(c.m.Nodes)), 0
	for i := range c.m.Nodes {
		v, state := c.view.Nodes[c.m.Nodes[i].ID], c.view.StateOf(c.m.Nodes[i].ID, c.self)
		down[i] = state == control.StateDown
		if draining := state == control.StateDraining || v.Degraded && !down[i]; !draining && v.ReplacedBy == "" {
			eligible++
		}
	}
	exited := c.mayHaveExited()
	for _, r := range slotRanges(c.m, c.view) {
		size := int(r.End-r.Start) + 1
		if r.Primary < 0 {
			n.Unserved += size
			continue
		}
		n.Assigned += size
		replicas := 0
		for _, i := range r.Replicas {
			if !exited[i] {
				replicas++
			}
		}
		if replicas < min(c.replicas, eligible-1) {
			n.UnderReplicated += size
		}
		if !c.leased || down[r.Primary] {
			n.Unserved += size
		}
		if down[r.Primary] && len(r.Replicas) == 0 {
			orphaned += size
		}
	}
	for i := range c.m.Slots {
		if slot := &c.m.Slots[i]; slot.Primary != ring.None && slot.Next != ring.None {
			n.Migrating++
		}
	}
	return n, orphaned
}

// mayHaveExited marks, by index, the nodes without primary slots whose process may have just ended. Their replicas stay
// in sync, and no read fails. So until the leader notices, nothing else keeps a rolling restart from stopping the next
// node.
func (c *clusterState) mayHaveExited() []bool {
	exited := make([]bool, len(c.m.Nodes))
	for i, count := range c.m.Counts() {
		id := c.m.Nodes[i].ID
		v := c.view.Nodes[id]
		vanished := c.unlinked[id] && !v.Cut
		exited[i] = count.Primaries == 0 && (v.Leaving || vanished)
	}
	return exited
}

// compareAddrs orders IP addresses and their ports numerically, and host names alphabetically before them.
func compareAddrs(a, b string) int {
	x, _ := netip.ParseAddrPort(a)
	y, _ := netip.ParseAddrPort(b)
	return cmp.Or(x.Compare(y), cmp.Compare(a, b))
}
