package node

import (
	"cmp"
	"errors"
	"iter"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// node adapts Server to admin.Node, the interface used by the connection, server and cluster commands.
type node Server

var _ admin.Node = (*node)(nil)

func (n *node) srv() *Server { return (*Server)(n) }

// collectTimeout limits how long onLoops waits for the event loops.
const collectTimeout = 2 * time.Second

// onLoops runs fn on every loop and waits for all of them. It must not be called on a loop.
func (s *Server) onLoops(fn func(*loop)) {
	done := make(chan struct{}, len(s.loops))
	timeout := time.NewTimer(collectTimeout)
	defer timeout.Stop()
	for _, l := range s.loops {
		if !s.post(l.ev, func() { fn(l); done <- struct{}{} }) {
			return
		}
	}
	for range s.loops {
		select {
		case <-done:
		case <-timeout.C:
			return
		case <-s.ctx.Done():
			return
		}
	}
}

// perLoop collects one value from each event loop. It must not be called on a loop.
func perLoop[T any](s *Server, pick func(*loop) T) iter.Seq[T] {
	parts := make(chan T, len(s.loops))
	s.onLoops(func(l *loop) { parts <- pick(l) })
	return func(yield func(T) bool) {
		for {
			select {
			case part := <-parts:
				if !yield(part) {
					return
				}
			default:
				return
			}
		}
	}
}

// collect gathers at most one value from each session. It must not be called on a loop.
func collect[T any](s *Server, pick func(*session.Session) (T, bool)) []T {
	var all []T
	for part := range perLoop(s, func(l *loop) (part []T) {
		l.ev.Each(func(c *netloop.Conn) {
			if ss, ok := c.User.(*session.Session); ok && !ss.Gone() {
				if v, ok := pick(ss); ok {
					part = append(part, v)
				}
			}
		})
		return part
	}) {
		all = append(all, part...)
	}
	return all
}

// Clients returns this node's sessions, sorted by ID. It must not be called on a loop.
func (n *node) Clients() []command.ClientInfo {
	list := collect(n.srv(), func(s *session.Session) (command.ClientInfo, bool) { return s.Info(), true })
	slices.SortFunc(list, func(a, b command.ClientInfo) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// KillClients closes the matching sessions and returns their number. The caller's own, self, gets its reply first.
func (n *node) KillClients(match func(*command.ClientInfo) bool, self uint64) int {
	return len(collect(n.srv(), func(s *session.Session) (bool, bool) {
		ci := s.Info()
		if !match(&ci) {
			return false, false
		}
		if s.ID() == self {
			s.CloseAfterReply()
		} else {
			s.Disconnect(nil)
		}
		return true, true
	}))
}

// UnblockClient unblocks a client, and reports whether it was blocked.
func (n *node) UnblockClient(id uint64, asError bool) bool {
	why := request.TimedOut
	if asError {
		why = request.Unblocked
	}
	return len(collect(n.srv(), func(s *session.Session) (bool, bool) {
		return true, s.ID() == id && s.Unblock(why)
	})) > 0
}

func (n *node) ConfigSet(pairs [][2]string) error { return n.opt.Config.Set(pairs) }
func (n *node) Zone() string                      { return n.opt.Self.Zone }
func (n *node) Standalone() bool                  { return n.settings.Load().Standalone }
func (n *node) AskedDatabases() int               { return n.settings.Load().AskedDatabases }
func (n *node) MaxMemory() int64                  { return n.srv().keyLimit() }
func (n *node) ShutdownAbort() bool               { return n.opt.AbortShutdown() }
func (n *node) StatusJSON() []byte                { return n.srv().statusJSON() }

// UserStore returns the service behind the ACL commands, or nil.
func (n *node) UserStore() admin.UserStore { return n.opt.UserStore }

// errShutdownAborted is the result of an aborted SHUTDOWN. Clients get Redis's error text instead.
var errShutdownAborted = errors.New("shutdown aborted")

// Shutdown requests a shutdown, and blocks until the node closes or the shutdown is aborted.
func (n *node) Shutdown(now bool) error {
	select {
	case <-n.opt.Stop(now):
		return errShutdownAborted
	case <-n.ctx.Done():
		return nil
	}
}

// ConfigGet returns the settings that match any pattern, without duplicates. An exact name is echoed in the client's
// spelling, because clients look it up in the reply.
func (n *node) ConfigGet(patterns []string) [][2]string {
	var out [][2]string
	seenPatterns, seenNames := make(map[string]bool), make(map[string]bool)
	for _, p := range patterns {
		if seenPatterns[p] {
			continue
		}
		seenPatterns[p] = true
		for _, pair := range n.opt.Config.Get(p) {
			if !seenNames[pair[0]] {
				seenNames[pair[0]] = true
				if strings.EqualFold(pair[0], p) {
					pair[0] = p
				}
				out = append(out, pair)
			}
		}
	}
	return out
}

// ConfigRewrite always fails, because a node never writes its config file.
func (n *node) ConfigRewrite() error {
	return errors.New("ERR The server is running without a config file that it may write")
}

func (n *node) ConfigResetStat() {
	n.stats.Reset()
	n.ACLLog().ResetCounts()
	n.opt.Keyspace.ResetStats()
}

// Topology describes the cluster according to this node's current map.
func (n *node) Topology() *admin.Topology {
	s := n.srv()
	m, view := s.opt.Cluster.Map(), s.opt.Cluster.View()
	self := m.IndexOf(s.opt.Self.ID)
	t := &admin.Topology{Epoch: m.Epoch, ClusterID: m.ClusterID, Self: int(self), OK: s.leased(), UnknownSince: view.NoQuorumSince}
	nodes := m.Nodes
	if self == ring.None { // not a member (yet): report only this node
		nodes, t.Self, t.OK = []ring.Node{s.opt.Self}, 0, false
	}
	for i := range nodes {
		nd := &nodes[i]
		host, port := splitAddr(nd.Addr)
		_, busPort := splitAddr(nd.Bus)
		tn := admin.TopologyNode{
			ID: string(nd.ID), Host: host, Port: port, BusPort: busPort, State: string(view.StateOf(nd.ID, s.opt.Self.ID)), Zone: nd.Zone,
			Weight: nd.Weight, Leader: view.Leads(nd.ID), Linked: ring.Index(i) == self, ShardPort: view.Nodes[nd.ID].ShardPort,
			Hostname: view.Nodes[nd.ID].Hostname, TLS: admin.TLSPorts(view.Nodes[nd.ID].TLSPorts),
		}
		if p := s.proxy.Peer(nd.ID); p != nil && ring.Index(i) != self {
			tn.Linked = p.Links.Load() > 0
			tn.LinkSinceMilli = p.Since.Load()
			tn.SendBuffered = int(p.Buffered.Load())
		}
		t.Nodes = append(t.Nodes, tn)
	}
	own := n.settings.Load() // newer than the view after CONFIG SET
	t.EndpointType, t.Nodes[t.Self].Hostname = own.EndpointType, own.Hostname
	sent := int64(s.replicator.Offset())
	t.Nodes[t.Self].ReplOffset = sent
	for id, state := range s.replicator.OutStreams() {
		if i := m.IndexOf(id); i != ring.None && self != ring.None {
			t.Nodes[i].ReplOffset = max(0, sent-int64(state.LagBytes))
		}
	}
	if self == ring.None {
		return t // the map's slots refer to nodes that are not listed
	}
	ranges := slotRanges(m, view)
	t.Slots = ranges[:0]
	for i := range ranges {
		r := &ranges[i]
		if r.Primary < 0 {
			t.OK = false
			continue
		}
		t.OK = t.OK && view.Nodes[m.Nodes[r.Primary].ID].State != control.StateDown
		t.Slots = append(t.Slots, *r)
	}
	return t
}

// slotRanges merges adjacent slots that have the same primary, replicas and in-sync set. It omits replicas that are
// down, and lists unresponsive ones as lagging, although the map may have both in sync.
func slotRanges(m *ring.Map, view *control.View) (out []admin.SlotRange) {
	var last *ring.Slot
	for slot := range m.Slots {
		e := &m.Slots[slot]
		if last != nil && e.Primary == last.Primary && e.InSync == last.InSync && slices.Equal(e.Copies(), last.Copies()) {
			out[len(out)-1].End = uint16(slot)
			continue
		}
		last = e
		r := admin.SlotRange{Start: uint16(slot), End: uint16(slot), Primary: int(e.Primary)}
		for _, c := range e.Copies() {
			if e.IsInSync(c) && view.Responsive(m.ID(e.Primary), m.ID(c)) {
				r.Replicas = append(r.Replicas, int(c))
			} else if view.Nodes[m.ID(c)].State != control.StateDown {
				r.Lagging = append(r.Lagging, int(c))
			}
		}
		slices.Sort(r.Replicas)
		slices.Sort(r.Lagging)
		if n := len(out); n > 0 && out[n-1].Primary == r.Primary && slices.Equal(out[n-1].Replicas, r.Replicas) && slices.Equal(out[n-1].Lagging, r.Lagging) {
			out[n-1].End = uint16(slot)
			continue
		}
		out = append(out, r)
	}
	return out
}

func splitAddr(addr string) (string, int) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr, 0
	}
	p, _ := strconv.Atoi(port)
	return host, p
}

// SlotStats returns size and load, indexed by slot. Slots with another primary are zero. It queries every loop, which
// takes about 1 ms, and must not be called on one.
func (s *Server) SlotStats() []stats.SlotStat {
	sizes := s.opt.Keyspace.SlotSizes()
	parts := perLoop(s, func(l *loop) stats.LoopSlotTotals { return l.stats.SlotTotals(l.view.Map, l.view.Self) })
	m := s.opt.Cluster.Map()
	return s.stats.Slots(parts, sizes, m, m.IndexOf(s.opt.Self.ID))
}

// HotKeys returns up to limit of this node's hottest keys, hottest first. It must not be called on a loop.
func (s *Server) HotKeys(limit int) []stats.HotKey {
	return s.stats.HotKeys(perLoop(s, func(l *loop) stats.LoopHotKeys { return l.stats.HotKeys() }), limit)
}

func (n *node) SlotStats() []stats.SlotStat      { return n.srv().SlotStats() }
func (n *node) HotKeys(limit int) []stats.HotKey { return n.srv().HotKeys(limit) }

// Stats returns the statistics for INFO.
func (n *node) Stats() stats.Snapshot {
	s := n.srv()
	set := s.settings.Load()
	ks := s.opt.Keyspace
	keys := ks.Stats()
	memory := ks.Memory()
	process, machine := stats.ReadProcess(), cgroup.Current()
	ops, in, out := s.stats.Rates()
	commands := s.stats.Commands.Totals()
	total := uint64(0)
	for i := range commands {
		total += commands[i].Calls
	}
	counts := s.stats.Totals()
	sum := func(f stats.Metric) uint64 { return uint64(counts[f]) }
	left := s.opt.Cluster.LeaseUntil() - clock.Mono()
	st := stats.Snapshot{
		Version: s.opt.Info.Version, RunID: s.runID, Executable: s.opt.Info.Executable, ConfigFile: s.opt.Info.ConfigFile,
		TCPPort: s.opt.Info.Port, PID: process.PID, Loops: len(s.loops), StartMilli: s.started.UnixMilli(),
		Clients: int(s.sessions.Clients()), PeerLinks: int(sum(stats.Links)), MaxClients: int(s.sessions.MaxClients(len(s.opt.Cluster.Map().Nodes))),
		MaxInput: int(sum(stats.MaxInput)), MaxOutput: int(sum(stats.MaxOutput)),
		BlockedClients: int(sum(stats.Blocked)), TimedClients: int(sum(stats.BlockedTimed)), HeldRequests: int(sum(stats.Parked) - sum(stats.Ordering) + sum(stats.Holding)),
		Memory: memory, MemoryUsed: memory.Used + memory.Overhead.Total(), MemoryOverhead: memory.Overhead.Total(),
		MemoryPeak: s.stats.Peak(), MemoryRSS: process.Resident, MemorySystem: machine.Memory,
		GoHeapInUse: process.HeapUsed, GoHeapSys: process.HeapSize, ClientBuffers: counts[stats.ClientBytes], LinkBuffers: counts[stats.LinkBytes],
		Buffers: s.bufferStats(counts[stats.Paced]), MaxMemory: set.MaxMemory, EvictionPolicy: set.Policy, Forecast: ks.Forecast(),
		Connections: sum(stats.Connections), RejectedConnections: sum(stats.Rejected), EvictedClients: sum(stats.EvictedClients),
		Commands: total, OpsPerSec: ops,
		NetIn: sum(stats.BytesIn), NetOut: sum(stats.BytesOut), InKBps: in, OutKBps: out, Reads: sum(stats.Reads), Writes: sum(stats.Writes),
		Backlogged: sum(stats.Backlogged), SentBatches: sum(stats.SentBatches), Batched: sum(stats.Batched),
		Forwarded: sum(stats.Forwarded), Served: sum(stats.Served), Held: sum(stats.Held), InFlight: int(sum(stats.InFlight)), LeasesLost: sum(stats.LeasesLost),
		Rebalance: rebalanceOf(n.opt.Cluster.Map(), time.Now().UnixMilli()),
		ReplIn:    sum(stats.ReplIn), ReplOut: sum(stats.ReplOut), SyncFull: sum(stats.SyncFull), SyncPartial: sum(stats.SyncPartial),
		Expired: keys.Expired, ExpiredFields: keys.Fields, Evicted: keys.Evicted, OverLimitMilli: keys.OverLimit.Milliseconds(),
		OverLimitNowMilli: keys.OverLimitNow.Milliseconds(), Hits: keys.Hits, Misses: keys.Misses,
		DirtyKeys: keys.Changes, Persistence: n.persistence(keys.Changes), Batches: sum(stats.Batches),
		CPULimit: machine.Processors, CPUSys: process.CPUSystem, CPUUser: process.CPUUser, LeaseMilli: max(0, left.Milliseconds()), Term: s.opt.Cluster.View().Term,
		PerCommand: commands, Latency: s.stats.Commands.Latencies(), PerError: s.stats.Commands.Errors.Counts(), Replication: s.replicationStats(),
	}
	s.addTLSStats(&st)
	denied := s.ACLLog().Count
	st.DeniedLogins, st.DeniedCommands = denied(acl.ReasonAuth), denied(acl.ReasonCommand)
	st.DeniedKeys, st.DeniedChannels = denied(acl.ReasonKey), denied(acl.ReasonChannel)
	st.Tracking = s.tracking.Counts()
	st.BlockingKeys, st.BlockingKeysOnGone = s.executor.Waiters.Keys()
	own := s.primarySlots() // replicated keys are counted on their primary only
	st.PrimarySlots = *own
	for db := range st.Databases {
		expires := ks.VolatileIn(db, own)
		st.Databases[db] = stats.DatabaseStats{
			Keys: ks.CountIn(db, own), Expires: expires, AvgTTLMilli: ks.MeanTTL(db, own, expires, time.Now().UnixMilli()),
		}
	}
	return st
}
