package node

import (
	"context"
	"encoding/json"
	"time"

	"github.com/ringcache/ringcache/ring/control"
)

// recoverTimeout limits a recovery, which includes probing the lost nodes and electing a new leader.
const recoverTimeout = 15 * time.Second

// Recover forms a new cluster from the reachable nodes according to plan, or only proposes a plan if plan is empty.
// With a quorum, it ends the wait of slots that have no good copy instead. It returns JSON.
// See [control.Plane.Recover].
func (n *node) Recover(plan string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(n.srv().ctx, recoverTimeout)
	defer cancel()
	ask := n.opt.Cluster.PlanRecovery
	if plan != "" {
		ask = func(ctx context.Context) (control.Recovery, error) { return n.opt.Cluster.Recover(ctx, plan) }
	}
	r, err := ask(ctx)
	if err != nil {
		return nil, adminError(err)
	}
	return json.Marshal(r)
}
