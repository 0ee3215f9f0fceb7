package sentinel

import (
	"context"
	"time"
)

const (
	// probeRetry is the pause after a failed probe.
	probeRetry = 25 * time.Millisecond
	// outageTimeouts is how many NodeTimeouts an election or a failover may take. After that, a sentinel without a
	// lease is probably in a minority, and one that cannot reach a live master has a bad link.
	outageTimeouts = 3
)

// probe is the state of the probes of one node. Lookups share them, so that clients cannot flood the bus. Server.mu
// guards it.
type probe struct {
	running      *probeResult
	failingSince time.Time // zero if the last probe succeeded
	ended        time.Time
}

type probeResult struct {
	done         chan struct{}
	failingSince time.Time // zero for a success; valid once done is closed
}

// lookup returns the master of a bucket, or nil if this node cannot know it. It waits while a failover is likely, since
// many clients give up after one address that does not work.
func (s *Server) lookup(bucket uint8) *Node {
	cluster, patience := s.opt.Cluster, min(s.opt.Settings().Hold, outageTimeouts*s.opt.NodeTimeout)
	cluster.Use(bucket)
	ctx, cancel := context.WithTimeout(s.ctx, s.opt.Settings().Hold)
	defer cancel()
	for {
		refreshed := s.nextRefresh()
		expired, stopping := ctx.Err() != nil, s.ctx.Err() != nil // first, so that the topology has the successor
		t, unleased := cluster.Topology(), cluster.Unleased()
		master := t.Masters[bucket]
		switch {
		case unleased > 0 && (unleased >= patience || expired):
			return nil
		case stopping && master.ID == t.Self.ID:
			return nil // this node knows no successor
		case expired:
			return master
		case unleased > 0, t.Provisional:
			select {
			case <-refreshed:
			case <-time.After(patience - unleased):
			case <-ctx.Done():
			}
			continue
		}
		result := s.probe(master.ID, patience)
		select {
		case <-result.done:
			settled := result.failingSince.IsZero() || time.Since(result.failingSince) > patience
			if now := cluster.Topology().Masters[bucket]; settled && now.ID == master.ID && cluster.Unleased() == 0 {
				return now
			}
		case <-refreshed:
		case <-ctx.Done():
		}
	}
}

// probe starts a probe of a node, or joins the running one. Failures that are further apart than patience count as
// separate outages.
func (s *Server) probe(id string, patience time.Duration) *probeResult {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.probes[id]
	if p == nil {
		p = new(probe)
		s.probes[id] = p
	}
	if p.running != nil {
		return p.running
	}
	began, result := time.Now(), &probeResult{done: make(chan struct{})}
	if p.running = result; p.failingSince.IsZero() || began.Sub(p.ended) > patience {
		p.failingSince = began
	}
	s.wg.Go(func() {
		ctx, cancel := context.WithTimeout(s.ctx, s.opt.NodeTimeout)
		defer cancel()
		ok := s.opt.Cluster.Probe(ctx, id)
		if !ok {
			s.sleep(probeRetry)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if ok {
			p.failingSince = time.Time{}
		}
		p.running, p.ended, result.failingSince = nil, time.Now(), p.failingSince
		close(result.done)
	})
	return result
}
