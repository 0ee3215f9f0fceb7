package node

import (
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/resources"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Reading implements resources.Source. It asks no loop, and takes no lock of a shard.
func (s *Server) Reading() resources.Reading {
	counts, resets := s.usage.Lifetime()
	process, load := stats.ReadProcess(), s.Load()
	r := resources.Reading{
		Wall: time.Now(), Mono: clock.Mono(), CPU: process.CPUUser + process.CPUSystem, Ops: uint64(counts[stats.Executed]),
		NetIn: uint64(counts[stats.BytesIn] + counts[stats.ReplIn]), NetOut: uint64(counts[stats.BytesOut] + counts[stats.ReplOut]),
		Resettable: resources.Resettable{Resets: resets},
		MemoryUsed: load.MemoryBytes, MemoryResident: process.Resident, Keys: load.Keys, Clients: int(s.sessions.Clients()),
	}
	m := s.opt.Cluster.Map()
	if self := m.IndexOf(s.opt.Self.ID); self != ring.None {
		held := m.Counts()[self]
		r.Slots = held.Primaries + held.InSync
	}
	return r
}

// Resettable implements resources.Source. Latency is that of commands that work with keys: a look at the cluster must not show as a slow request.
func (s *Server) Resettable() (r resources.Resettable) {
	// In this order: after a reset between the two lines, the next call tells of it, and nothing counts twice.
	_, r.Resets = s.usage.Lifetime()
	st := s.Node().Stats()
	r.Evicted = st.Evicted
	for _, e := range st.PerError {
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

// Capacity is what the node may use, if no container limits it. It says nothing of processors and of the disk.
func (s *Server) Capacity() resources.Capacity {
	return resources.Capacity{
		Loops: len(s.loops), MemoryLimit: s.settings.Load().MaxMemory, MemoryMachine: stats.ReadProcess().Machine,
		MaxClients: int(s.sessions.MaxClients(len(s.opt.Cluster.Map().Nodes))),
	}
}

// OpenFiles is how many files the process may have open. 0 = any number.
func (s *Server) OpenFiles() int64 { return s.sessions.Files }

// AwaitLoops returns when each event loop has had a turn, or after two seconds. It must not be called on a loop.
func (s *Server) AwaitLoops() { s.onLoops(func(*loop) {}) }

// KeyRateShare is [usage.Totals.KeyRateShare].
func (s *Server) KeyRateShare(slot int) float64 { return s.usage.KeyRateShare(slot) }

// KeySamples is [usage.Totals.KeySamples].
func (s *Server) KeySamples(slot int, opsPerSec float64) float64 {
	return s.usage.KeySamples(slot, opsPerSec)
}
