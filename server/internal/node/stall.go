package node

import (
	"time"

	"github.com/ringcache/ringcache/server/internal/netloop"
)

// recordStall stores how long the loop's oldest request has waited for a primary, a replica or the journal. Sampling
// the queues at each tick costs requests nothing, but cannot measure waits that are shorter than a tick.
func (l *loop) recordStall(now time.Duration) {
	stall := max(l.req.Queue.LongestHold(now), l.proxy.LongestSilence(now), l.executor.SampleBarrierWait(now))
	if stall >= netloop.TickInterval && int64(stall) > l.stall.Load() {
		l.stall.Store(int64(stall))
	}
}

// takeStall returns the longest stall on any loop since the previous call.
func (s *Server) takeStall() (longest time.Duration) {
	for _, l := range s.loops {
		longest = max(longest, time.Duration(l.stall.Swap(0)))
	}
	return longest
}
