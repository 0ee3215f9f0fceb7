package control

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/nodetimeout"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// The members' timeouts differ during a rolling restart that changes them; see controller/timeouts.go.

// ErrNodeTimeout means that this node's NodeTimeout differs from that of a running cluster which does not allow that
// yet. The node would get no lease and, as leader, would grant none to the nodes that have the data.
var ErrNodeTimeout = errors.New("the node timeout must be the same on all nodes until all are upgraded and preserve-downgrade is off")

// timeoutsIn returns the timeouts that this node must allow for while m is the map.
func (pl *Plane) timeoutsIn(m *ring.Map) nodetimeout.Range {
	return nodetimeout.Known(m, pl.cfg.NodeTimeout, pl.dir.cluster.Load().NodeTimeout)
}

// longestTimeout bounds all leases, and so the time that an election and a failover take.
func (pl *Plane) longestTimeout() time.Duration { return pl.timeoutsIn(pl.Map()).Longest }

// checkTimeout rejects a node whose timeout differs from this leader's, unless it and the cluster support that.
func (pl *Plane) checkTimeout(id ring.NodeID, theirs time.Duration, level int) error {
	m, own := pl.Map(), pl.cfg.NodeTimeout
	if theirs == own {
		return nil
	}
	if theirs == 0 || !(nodetimeout.Range{}).With(own, theirs).Valid() {
		return fmt.Errorf("node timeouts that differ must be %v to %v: --node-timeout is %v on this node and %v on the leader", nodetimeout.Min, nodetimeout.Max, theirs, own)
	}
	if level >= feature.MixedTimeouts {
		pl.levels.record(id, level, m) // this leader may have missed the node's upgrade
		if controller.MayMixTimeouts(m, pl.usableLevel(m)) {
			return nil
		}
	}
	return fmt.Errorf("%w: --node-timeout is %v on this node and %v on the leader", ErrNodeTimeout, theirs, own)
}

// coversLease reports whether this leader may grant a lease for m to a node with that timeout.
func (pl *Plane) coversLease(m *ring.Map, timeout time.Duration) bool {
	known := pl.timeoutsIn(m)
	level := feature.Current
	if known.Mixed() { // the level matters only then, and takes a scan of the members
		level = pl.usableLevel(m)
	}
	return controller.CoversLease(m, level, known, pl.cfg.NodeTimeout, timeout)
}

// recordTimeout replaces the former timeout in the data directory, once no lease can be left that only it covers.
func (pl *Plane) recordTimeout(ctx context.Context) {
	select {
	case <-ctx.Done():
	case <-pl.ready:
	}
	for former := pl.dir.cluster.Load().NodeTimeout; former != pl.cfg.NodeTimeout; {
		if pause(ctx, former); ctx.Err() != nil || pl.dir.saveNodeTimeout(pl.cfg.NodeTimeout) == nil {
			return
		}
		pause(ctx, pl.cfg.NodeTimeout) // the report tells of the disk's problem
	}
}

func (d *Dir) saveNodeTimeout(timeout time.Duration) error {
	d.clusterMu.Lock()
	defer d.clusterMu.Unlock()
	cs := *d.cluster.Load()
	cs.NodeTimeout = timeout
	return d.setCluster(cs)
}
