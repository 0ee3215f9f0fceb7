package doctor

import (
	"time"

	"github.com/ringcache/ringcache/internal/humanize"
)

// handoffRate is the speed of a handoff, in bytes per second, that a network of 1 Gbit/s and busy nodes still reach.
const handoffRate = 50 << 20

// gracePeriods looks for nodes that would be killed before they have copied their data. With replicas, a node copies it
// only if it stops while they are missing, and a journal keeps what is left behind.
func gracePeriods(f *Facts) []Finding {
	if len(f.Status.Nodes) < 2 {
		return nil
	}
	result, risk := Note, "Keys can be lost if it stops while replicas are missing."
	switch {
	case f.Status.Persistence.AppendOnly:
		risk = "Keys without a replica would be unavailable until it returns."
	case f.Status.Replicas == 0:
		result, risk = Problem, "Stopping it would lose keys."
	}
	const action = "Raise the container's grace period, and `shutdown-grace-period` with it. Or drain a node before you stop it."
	return f.checkNodes(result, action, func(n *Node) string {
		needed := time.Duration(n.plainMemory()/handoffRate) * time.Second
		return textIf(n.GracePeriod > 0 && needed > n.GracePeriod, "Handing off %s takes about %v at %s/s, but the node is killed after %v. %s",
			humanize.Bytes(n.plainMemory()), needed, humanize.Bytes(handoffRate), n.GracePeriod, risk)
	})
}
