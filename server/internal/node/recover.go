package node

import (
	"context"
	"encoding/json"
	"time"

	"github.com/ringcache/ringcache/ring/control"
)

// recoverTimeout bounds a recovery. The nodes that are gone are asked first, and each new cluster elects its leader.
const recoverTimeout = 15 * time.Second

// Recover has the nodes that answer go on as a new cluster by a plan, or with "" says what would become of them. It answers JSON; see [control.Plane.Recover].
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
