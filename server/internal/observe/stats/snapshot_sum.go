package stats

// Summary returns s without its per-command tables, which are large and indexed differently in each version. PerCommand
// keeps a single entry with the total.
func (s *Snapshot) Summary() *Snapshot {
	var all CommandCount
	for i := range s.PerCommand {
		all.Add(&s.PerCommand[i])
	}
	summary := *s
	summary.PerCommand, summary.Latency, summary.Replication = []CommandCount{all}, nil, ReplicationStats{}
	return &summary
}

// Add adds the clients, memory, counters and keys of another node's [Snapshot.Summary]. The identity, replication and
// lease fields of s are unchanged. Afterwards only the sum of PerCommand is meaningful.
func (s *Snapshot) Add(o *Snapshot) {
	s.addClients(o)
	s.addMemory(o)
	s.addCounters(o)
	s.Persistence.Add(&o.Persistence)
	for i := range s.Databases {
		d, more := &s.Databases[i], &o.Databases[i]
		d.Keys += more.Keys
		d.Expires += more.Expires
		if d.Expires != 0 {
			share := float64(more.Expires) / float64(d.Expires)
			d.AvgTTLMilli += int64(float64(more.AvgTTLMilli-d.AvgTTLMilli) * share)
		}
	}
	s.PerCommand, s.PerError = append(s.PerCommand, o.PerCommand...), append(s.PerError, o.PerError...)
}

func (s *Snapshot) addClients(o *Snapshot) {
	s.Clients += o.Clients
	s.MaxClients += o.MaxClients
	s.MaxInput, s.MaxOutput = max(s.MaxInput, o.MaxInput), max(s.MaxOutput, o.MaxOutput)
	s.BlockedClients += o.BlockedClients
	s.TimedClients += o.TimedClients
	s.BlockingKeys += o.BlockingKeys
	s.BlockingKeysOnGone += o.BlockingKeysOnGone
	s.HeldRequests += o.HeldRequests
	s.InFlight += o.InFlight
	s.Tracking.Clients += o.Tracking.Clients
	s.Tracking.Keys += o.Tracking.Keys
	s.Tracking.Items += o.Tracking.Items
	s.Tracking.Prefixes += o.Tracking.Prefixes
}

func (s *Snapshot) addMemory(o *Snapshot) {
	s.Memory.Used += o.Memory.Used
	s.Memory.Saved += o.Memory.Saved
	s.Memory.Active += o.Memory.Active
	s.Memory.Resident += o.Memory.Resident
	s.Memory.Pending += o.Memory.Pending
	s.Memory.Released += o.Memory.Released
	s.Memory.Moving += o.Memory.Moving
	s.Memory.Overhead.Tracking += o.Memory.Overhead.Tracking
	s.Memory.Overhead.Subscriptions += o.Memory.Overhead.Subscriptions
	s.Memory.Overhead.Scripts += o.Memory.Overhead.Scripts
	s.MemoryUsed += o.MemoryUsed
	s.MemoryPeak += o.MemoryPeak
	s.MemoryOverhead += o.MemoryOverhead
	s.MemoryRSS += o.MemoryRSS
	s.MemorySystem += o.MemorySystem
	s.GoHeapInUse += o.GoHeapInUse
	s.GoHeapSys += o.GoHeapSys
	s.Buffers.add(&o.Buffers)
	s.ClientBuffers += o.ClientBuffers
	if sum := s.MaxMemory + o.MaxMemory; s.MaxMemory > 0 && o.MaxMemory > 0 && sum > 0 {
		s.MaxMemory = sum
	} else {
		s.MaxMemory = 0 // a node has no limit, or the sum overflows
	}
	s.OverLimitMilli, s.OverLimitNowMilli = max(s.OverLimitMilli, o.OverLimitMilli), max(s.OverLimitNowMilli, o.OverLimitNowMilli)
}

func (s *Snapshot) addCounters(o *Snapshot) {
	s.Connections += o.Connections
	s.RejectedConnections += o.RejectedConnections
	s.DeniedLogins += o.DeniedLogins
	s.DeniedCommands += o.DeniedCommands
	s.DeniedKeys += o.DeniedKeys
	s.DeniedChannels += o.DeniedChannels
	s.Commands += o.Commands
	s.OpsPerSec += o.OpsPerSec
	s.NetIn += o.NetIn
	s.NetOut += o.NetOut
	s.InKBps += o.InKBps
	s.OutKBps += o.OutKBps
	s.ReplIn += o.ReplIn
	s.ReplOut += o.ReplOut
	s.Reads += o.Reads
	s.Writes += o.Writes
	s.Batches += o.Batches
	s.Backlogged += o.Backlogged
	s.SentBatches += o.SentBatches
	s.Batched += o.Batched
	s.Forwarded += o.Forwarded
	s.Served += o.Served
	s.Held += o.Held
	s.Expired += o.Expired
	s.Evicted += o.Evicted
	s.ExpiredFields += o.ExpiredFields
	s.Hits += o.Hits
	s.Misses += o.Misses
	s.EvictedClients += o.EvictedClients
	s.DirtyKeys += o.DirtyKeys
	s.UnexpectedErrors += o.UnexpectedErrors
	s.SyncFull += o.SyncFull
	s.SyncPartial += o.SyncPartial
	s.CPULimit += o.CPULimit
	s.CPUSys += o.CPUSys
	s.CPUUser += o.CPUUser
	s.CPULoopSys += o.CPULoopSys
	s.CPULoopUser += o.CPULoopUser
}
