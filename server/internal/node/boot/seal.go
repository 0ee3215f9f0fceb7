package boot

import "github.com/ringcache/ringcache/internal/config"

// sealBus gives a single node a secret that nobody knows, so that its bus cannot bypass ACL. It returns false for a
// node that has or expects peers, since that secret would cut it off from them.
func sealBus(settings *config.Store, hasPeers bool) bool {
	cfg := settings.Load()
	expectsPeers := len(cfg.Join) > 0 || cfg.ClusterSecret != "" || cfg.ClusterSecretFile != ""
	if expectsPeers || hasPeers {
		return false
	}
	settings.UseRandomClusterSecret()
	return true
}
