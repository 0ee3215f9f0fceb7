package boot

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/storage/dumpfile"
)

func rdbConfig(settings *config.Store) func() dumpfile.Config {
	watched := redisNames(settings.Load())
	return func() dumpfile.Config {
		c := settings.Load()
		return dumpfile.Config{
			Dir: c.DataDir(), Name: c.DBFilename, Watched: watched, Wanted: c.WantsRDB(), Rules: c.SaveRules(), DefaultRules: c.DefaultSaveRules(),
		}
	}
}

// startRDB follows the node's admission, because only then does it know whether the cluster keeps journals.
func startRDB(log *slog.Logger, s *node.Server, cfg *config.Config, journalOn, mayBeStale bool) {
	if text := cfg.SaveWarning(journalOn); text != "" {
		log.Warn(text, "file", cfg.File)
	} else if cfg.Save != "" {
		log.Info("save rules count as appendonly yes")
	}
	s.WatchRDB(mayBeStale)
}

// finishRDB gives a last RDB file as long as a handover may take.
func finishRDB(aborted context.Context, s *node.Server, c *config.Config) {
	ctx, cancel := context.WithTimeout(aborted, max(c.ShutdownTimeout.Std(), leaveTimeout))
	defer cancel()
	s.FinishRDB(ctx)
}

// assumeSaveRules applies Redis's default rules to a config file of Redis that has none. A node that has run without
// them stays so, because its disk may have no space for a journal.
func assumeSaveRules(cfg *config.Config) {
	if !cfg.OmitsSave {
		return
	}
	past, err := control.HistoryOf(cfg.DataDir())
	if isNew := err == nil && !past.HasRun; isNew || isRegular(filepath.Join(cfg.DataDir(), config.SaveRulesFile)) {
		cfg.UseDefaultSaveRules()
	}
}

// rememberSaveRules keeps a lost save line from deleting the journal. Next to save rules, appendonly no has not meant
// "keep nothing", so it starts to mean that only with an explicit save "".
func rememberSaveRules(log *slog.Logger, cfg *config.Config) error {
	marker := filepath.Join(cfg.DataDir(), config.SaveRulesFile)
	_, err := os.Stat(marker)
	switch hadRules := err == nil; {
	case cfg.Save != "" && !hadRules:
		return os.WriteFile(marker, nil, 0o600)
	case cfg.Save != "" || !hadRules:
	case cfg.NoSave:
		return os.Remove(marker)
	case cfg.NoAppendOnly:
		cfg.NoAppendOnly = false
		log.Warn(`appendonly no does not turn persistence off, because this node has had save rules: add save '' to delete the journals`)
	}
	return nil
}

var errSaveRules = errors.New(`save rules keep the journal on: to delete it, run CONFIG SET save "" appendonly no`)

// withSaveRules makes a CONFIG SET of save rules turn appendonly on, as in a config file, and prepares an appendonly no
// that leaves earlier rules in place. now has the settings that pairs would result in.
func (c clusterConfig) withSaveRules(pairs [][2]string, now *config.Config) ([][2]string, error) {
	sets := func(name string) func([2]string) bool {
		return func(p [2]string) bool { return strings.EqualFold(p[0], name) }
	}
	switch {
	case now.Save == "":
	case slices.ContainsFunc(pairs, sets(config.SaveSetting)):
		now.AppendOnly = config.Yes
		return append(slices.DeleteFunc(slices.Clone(pairs), sets(config.AppendOnlySetting)), [2]string{config.AppendOnlySetting, "yes"}), nil
	case c.ctl.AppendOnly() && now.AppendOnly != config.Yes && slices.ContainsFunc(pairs, sets(config.AppendOnlySetting)):
		if err := c.saveInPlaceOfJournal(); err != nil {
			return nil, setFailed(config.AppendOnlySetting, err)
		}
	}
	return pairs, nil
}

// saveInPlaceOfJournal writes the RDB file before the journals are deleted, because save rules ask for a copy on disk.
func (c clusterConfig) saveInPlaceOfJournal() error {
	cfg := c.Load()
	if cfg.DBFilename == "" {
		return errSaveRules
	}
	if err := c.server().WriteRDB(); err != nil {
		return fmt.Errorf("%w, so %w", err, errSaveRules)
	}
	c.log.Warn("with appendonly no, the save rules keep only the RDB file current; "+
		"a single node loads it at a restart, but a larger cluster needs cachectl restore", "file", cfg.DBFilename)
	return nil
}
