package boot

import (
	"context"
	"log/slog"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/kube"
)

// resolveZone applies --kubernetes-node. A failure is not fatal: a cache must be able to restart while the API server
// is down.
func resolveZone(ctx context.Context, log *slog.Logger, cfg *config.Config) {
	if cfg.Zone != "" || cfg.KubernetesNode == "" {
		return
	}
	switch zone, err := kubernetesZone(ctx, cfg.KubernetesNode); {
	case err != nil:
		log.Warn("cannot read the zone from Kubernetes, so this node has none until it restarts", "err", err)
	case zone == "":
		log.Info("the Kubernetes node has no zone label", "kubernetes_node", cfg.KubernetesNode)
	default:
		cfg.Zone = zone
		log.Info("took the zone from Kubernetes", "zone", zone)
	}
}

func kubernetesZone(ctx context.Context, node string) (string, error) {
	pod, err := kube.ThisPod(kube.AccountDir)
	if err != nil {
		return "", err
	}
	return kube.Retry(ctx, 0, func(ctx context.Context) (string, error) { return pod.Zone(ctx, node) })
}
