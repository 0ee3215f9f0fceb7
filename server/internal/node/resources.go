package node

import (
	"time"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/resources"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Reading implements resources.Source. It neither waits for an event loop nor takes a shard latch.
func (s *Server) Reading() resources.Reading {
	counts, resets := s.stats.Lifetime()
	process, load := stats.ReadProcess(), s.Load()
	r := resources.Reading{
		Wall: time.Now(), Mono: clock.Mono(), CPU: process.CPUUser + process.CPUSystem, Ops: uint64(counts[stats.Executed]),
		NetIn: uint64(counts[stats.BytesIn] + counts[stats.ReplIn]), NetOut: uint64(counts[stats.BytesOut] + counts[stats.ReplOut]),
		Resettable: resources.Resettable{Resets: resets}, Stall: s.takeStall(),
		MemoryUsed: load.MemoryBytes, MemoryResident: process.Resident, Keys: load.Keys, Clients: int(s.sessions.Clients()),
	}
	buffers := s.bufferStats(0)
	r.Buffers, r.MemoryWaits, r.Saved = buffers.Used(), buffers.Waits, s.opt.Keyspace.SavedBytes()
	for _, stream := range s.replicator.OutStreams() {
		if stream.Slots > 0 { // the stream to a dead node keeps its last bytes
			r.ReplLag += int64(stream.LagBytes)
		}
	}
	m := s.opt.Cluster.Map()
	if self := m.IndexOf(s.opt.Self.ID); self != ring.None {
		held := m.Counts()[self]
		r.Slots = held.Primaries + held.InSync
	}
	return r
}

// Resettable implements resources.Source. Latency covers only data commands, so that monitoring does not skew it.
func (s *Server) Resettable() (r resources.Resettable) {
	// Read the reset count first: the next call then detects a reset between these lines, and nothing counts twice.
	_, r.Resets = s.stats.Lifetime()
	st := s.Node().Stats()
	r.Evicted, r.Expired, r.Hits, r.Misses = st.Evicted, st.Expired, st.Hits, st.Misses
	r.EvictedClients = st.EvictedClients
	for _, e := range st.PerError {
		r.Errors += e.Count
		if e.Prefix == "OOM" {
			r.Refused = e.Count
		}
	}
	for i := range min(len(st.Latency), s.opt.Table.Len()) {
		if row := s.opt.Table.At(i); row.Keyed() || row.Has(command.ReadOnly) || row.Has(command.Write) {
			for bucket, calls := range &st.Latency[i] {
				r.Latency[bucket] += calls
			}
		}
	}
	return r
}

// Peers implements resources.Source.
func (s *Server) Peers() map[ring.NodeID]*resources.PeerSample {
	m, view, leased := s.opt.Cluster.Map(), s.opt.Cluster.View(), s.leased()
	peers := make(map[ring.NodeID]*resources.PeerSample, len(m.Nodes))
	for i, held := range m.Counts() {
		id := m.Nodes[i].ID
		peers[id] = nil
		if v := view.Nodes[id]; leased && v.PID != 0 && v.State != control.StateDown && v.State != control.StateSuspect {
			peers[id] = &resources.PeerSample{
				MemoryUsed: v.MemoryBytes, Keys: v.Keys, Ops: float32(v.OpsPerSec), Slots: int16(held.Primaries + held.InSync),
			}
		}
	}
	delete(peers, s.opt.Self.ID)
	return peers
}

// Capacity returns the node's resource limits. The disk field is left unset.
func (s *Server) Capacity() resources.Capacity {
	machine := cgroup.Current()
	return resources.Capacity{
		Loops: len(s.loops), MemoryLimit: s.settings.Load().MaxMemory, MemoryMachine: machine.Memory, Processors: machine.Processors,
		MaxClients: int(s.sessions.MaxClients(len(s.opt.Cluster.Map().Nodes))), MemoryPolicy: s.settings.Load().Policy,
	}
}

// OpenFiles returns the process's open file limit, or 0 if unlimited.
func (s *Server) OpenFiles() int64 { return s.sessions.Files }

// MaxSentinelClients returns maxclients, reduced to the sentinel ports' share of the open file limit.
func (s *Server) MaxSentinelClients() int {
	return min(s.settings.Load().MaxClients, int(s.sessions.SentinelFiles(len(s.opt.Cluster.Map().Nodes))))
}

// AwaitLoops waits up to two seconds until each event loop has run a batch. It must not be called on a loop.
func (s *Server) AwaitLoops() { s.onLoops(func(*loop) {}) }

// KeyRateShare calls [stats.Totals.KeyRateShare].
func (s *Server) KeyRateShare(slot int) float64 { return s.stats.KeyRateShare(slot) }

// KeySamples calls [stats.Totals.KeySamples].
func (s *Server) KeySamples(slot int, opsPerSec float64) float64 {
	return s.stats.KeySamples(slot, opsPerSec)
}
