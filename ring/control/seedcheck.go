package control

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
)

// checkJoin returns ErrOtherCluster if a member's --join seems meant to move it to another cluster. It only warns if
// --join also names a member, because another process may have taken one address. It also only warns if the other
// members may need this node's journal: the seed may have lost its directory and bootstrapped, and an invitation will
// stop it.
func (pl *Plane) checkJoin() error {
	pl.peers.Lock()
	peers := slices.Collect(maps.Values(pl.peers.bus))
	pl.peers.Unlock()
	foreign, namesMember := "", false
	rpc.Broadcast(pl.ctx, pl.cfg.Join, rpc.Limits{Timeout: joinCheckTimeout}, pl.dialSeed, func(i int, addr string, err error) {
		switch {
		case err == nil:
			namesMember = true
		case errors.Is(err, bus.ErrCluster):
			foreign = pl.cfg.Join[i]
		default:
			namesMember = namesMember || slices.Contains(peers, addr)
			pl.log.Debug("a seed node is not responding", "addr", pl.cfg.Join[i], "err", err)
		}
	})
	if foreign == "" {
		return nil
	}
	if namesMember || len(peers) > 0 && pl.cfg.Report().Journal.State != JournalOff {
		pl.log.Warn("a node in --join belongs to another cluster; this node stays in its own", "addr", foreign, "cluster", pl.dir.ClusterID())
		return nil
	}
	return fmt.Errorf("%w: %s is not in cluster %.8s, to which the data directory %s belongs. To stay in that cluster, correct or omit --join. "+
		"To join the other one as a new node, use another --dir", ErrOtherCluster, foreign, pl.dir.ClusterID(), pl.dir.path)
}

// dialSeed returns a seed's bus address, and bus.ErrCluster if the seed is in an unrelated cluster.
func (pl *Plane) dialSeed(ctx context.Context, client string) (addr string, err error) {
	if addr, err = busAddrOf(client); err != nil {
		return "", err
	}
	nc, _, err := bus.Dial(ctx, addr, bus.KindControl, pl.bus.Identity(), "")
	if err == nil {
		_ = nc.Close()
	} else if errors.Is(err, bus.ErrCluster) && pl.inPredecessorCluster(addr) {
		err = nil // the seed will soon learn of the recovery
	}
	return addr, err
}

// inPredecessorCluster reports whether the node at addr may belong to a cluster that this node's cluster has replaced.
// An unreachable node may.
func (pl *Plane) inPredecessorCluster(addr string) bool {
	if len(*pl.dir.predecessors.Load()) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(pl.ctx, joinCheckTimeout)
	defer cancel()
	nc, p, err := bus.Dial(ctx, addr, bus.KindControl, pl.clusterlessIdentity(), "")
	if err != nil {
		return true
	}
	_ = nc.Close()
	return pl.dir.hasPredecessor(p.ClusterID)
}
