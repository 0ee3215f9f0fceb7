package control

import (
	"context"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
)

// An idle node writes nothing, so it would learn of a slow or hung disk only in the election that needs the disk. A
// probe is therefore a small write to Raft's own store, which takes as long as a vote or an entry would.

const (
	// An idle disk is probed every NodeTimeout, but at most every minProbeInterval.
	minProbeInterval = 2 * time.Second
	// While the latest write contradicts diskSpeed.slow, probes are confirmDivisor times as frequent.
	confirmDivisor = 4

	// A write is slow if it takes NodeTimeout/slowWriteDivisor, and at least minSlowWrite. An election and a failover
	// take about ten writes in a row, so the disk then more than doubles their pause.
	slowWriteDivisor = 8
	minSlowWrite     = 125 * time.Millisecond
	// diskSpeed.slow changes after speedWrites consecutive writes that contradict it, over at least speedPeriod.
	speedWrites = 3
	speedPeriod = 2 * time.Second
)

// probeKey is a key of Raft's stable store that nothing reads.
var probeKey = []byte("DiskProbe")

// diskSpeed decides whether a disk is slow. Neither one slow write nor a short burst of them changes the verdict.
type diskSpeed struct {
	slow   bool
	streak int           // consecutive writes that contradict slow
	since  time.Duration // Mono time at which the first of them ended
}

// record adds a write that ended at now, and reports whether the verdict has changed.
func (s *diskSpeed) record(slow bool, now time.Duration) bool {
	if slow == s.slow {
		s.streak = 0
		return false
	}
	if s.streak++; s.streak == 1 {
		s.since = now
	}
	if s.streak < speedWrites || now-s.since < speedPeriod {
		return false
	}
	*s = diskSpeed{slow: slow}
	return true
}

// probeWhileIdle probes the disk whenever Raft has not written for a while.
func (d *disk) probeWhileIdle(ctx context.Context) {
	timer := clock.NewAlarm(d.probeEvery)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		if d.untilProbe() <= 0 {
			select {
			case <-ctx.Done():
				return
			case <-d.probe():
			}
		}
		timer.Reset(max(d.untilProbe(), 0))
	}
}

func (d *disk) untilProbe() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.mu.current != nil:
		return d.probeEvery / confirmDivisor
	case d.mu.speed.streak > 0:
		return d.mu.lastEnded + d.probeEvery/confirmDivisor - Mono()
	}
	return d.mu.lastEnded + d.probeEvery - Mono()
}

// probe starts a probe unless one is in flight, and returns a channel that is closed when it ends. The write has its
// own goroutine, which no shutdown waits for.
func (d *disk) probe() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.mu.probed == nil {
		done := make(chan struct{})
		d.mu.probed = done
		go func() {
			defer close(done)
			_ = d.Set(probeKey, []byte{1}) // write retries and reports errors
			d.mu.Lock()
			defer d.mu.Unlock()
			d.mu.probed = nil
		}()
	}
	return d.mu.probed
}

// diskQuery asks a voter whether its disk completes a write within a time.
type diskQuery struct {
	Within time.Duration `json:"within"`
}

// handleDiskQuery answers a diskQuery. A disk that is known to be slower is spared the write.
func (pl *Plane) handleDiskQuery(ctx context.Context, _ bus.Peer, q diskQuery) (bool, error) {
	c := pl.cons.Load()
	if c == nil || c.disk.latency() >= q.Within || pl.diskProblem() != "" {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, q.Within)
	defer cancel()
	select {
	case <-ctx.Done():
		return false, nil
	case <-c.disk.probe():
		return true, nil
	}
}
