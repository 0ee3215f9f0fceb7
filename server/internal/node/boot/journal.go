package boot

import (
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
	"github.com/ringcache/ringcache/server/internal/storage/persistence"
)

func journalPath(dataDir string) string { return filepath.Join(dataDir, journal.DirName) }

func (o *Options) journalFS(cfg *config.Config) journal.FS {
	if o.JournalFS != nil {
		return o.JournalFS
	}
	return journal.Dir(journalPath(cfg.DataDir()))
}

func openJournal(o *Options, log *slog.Logger, cfg *config.Config, dir *control.Dir) (*persistence.Manager, error) {
	path, fs := journalPath(dir.Path()), o.journalFS(cfg)
	m, err := persistence.Open(persistence.Options{
		FS: fs, Self: dir.NodeID(), Incarnation: dir.Incarnation(), NodeTimeout: cfg.NodeTimeout.Std(), MaxBuffered: int(cfg.ReplicaBuffer), Logger: log,
		Cluster: dir.ClusterID(), FormerSelf: dir.FormerNodeID(),
	})
	if err != nil {
		return nil, fmt.Errorf("cannot open %s: %w", path, err)
	}
	return m, nil
}

var fsyncPolicies = map[string]journal.Policy{"everysec": journal.EverySecond, "always": journal.Always, "no": journal.Never}

// journalConfig reads the shared settings from the map, because c may lag behind the map that admits the node.
func journalConfig(ctl *control.Plane, c *config.Config) persistence.Config {
	return persistence.Config{
		On: ctl.AppendOnly(), Policy: fsyncPolicies[ctl.Setting("appendfsync")],
		RewritePercent: c.AutoAOFRewritePercentage, RewriteMinSize: int64(c.AutoAOFRewriteMinSize), MaxMemory: int64(c.MaxMemory),
		KeepPlain: ctl.LevelLimit() < feature.JournalCompression,
	}
}
