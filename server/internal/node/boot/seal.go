package boot

import (
	"log/slog"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/ring/control"
)

// sealBus gives a single node a secret that nobody knows, so that its bus cannot bypass ACL. It returns false for a
// node that has or expects peers, since that secret would cut it off from them.
func sealBus(settings *config.Store, dir *control.Dir, log *slog.Logger) bool {
	cfg := settings.Load()
	expectsPeers := len(cfg.Join) > 0 || cfg.BootstrapExpect > 1 || cfg.ClusterSecretFile != ""
	if expectsPeers || dir.HasPeers() {
		return false
	}
	settings.UseRandomClusterSecret()
	log.Warn("this node has ACL users but no cluster secret, so no other node can join it: to add nodes, restart it with --cluster-secret-file")
	return true
}
