package boot

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/ring/control"
)

// openDataDir opens the node's data directory.
func openDataDir(log *slog.Logger, cfg *config.Config) (*control.Dir, error) {
	if cfg.Dir == "" && cfg.TLSPort != 0 {
		if err := checkDefaultDir(log, cfg, cfg.DataDir()); err != nil {
			return nil, err
		}
	}
	return control.OpenDir(cfg.DataDir())
}

// withDamageAdvice says how to go on after a control.ErrDirState.
func withDamageAdvice(damage error, cfg *config.Config) error {
	advice := "To replace this node, start it with another --dir and --join"
	if files, _ := os.ReadDir(journalPath(cfg.DataDir())); len(files) > 0 {
		advice += fmt.Sprintf(". Keep this directory, which has keys: `cachectl export keys.rdb %s` saves them for `cachectl restore`", cfg.DataDir())
	}
	return fmt.Errorf("%w. %s", damage, advice)
}

// checkDefaultDir keeps a TLS node from losing its identity and its users. The default directory, path, is named after
// the base port, which changes when --port 0 is added or removed.
func checkDefaultDir(log *slog.Logger, cfg *config.Config, path string) error {
	if cfg.Port != 0 {
		log.Warn("the data directory is named after --port: set --dir before you restart with --port 0", "dir", path)
	}
	if cluster, err := control.ClusterOf(path); err != nil || cluster != "" {
		return err
	}
	others, _ := filepath.Glob(filepath.Join(filepath.Dir(path), "ringcache-[0-9]*")) // the pattern is valid
	for _, other := range others {
		if cluster, _ := control.ClusterOf(other); cluster == "" {
			continue
		}
		switch port := control.TLSPortOf(other); {
		case port == cfg.AdvertisedTLSPort():
			return fmt.Errorf("the node with TLS port %d has used the data directory %s, but the default is now %s: "+
				"set --dir %[2]s to keep its identity and users, or --dir %[3]s to start a new node", port, other, path)
		case port == 0 && cfg.TLSOnly():
			log.Warn("starting as a new node; if this node has used the other data directory, restart it with that as --dir", "dir", path, "other", other)
		}
	}
	return nil
}
