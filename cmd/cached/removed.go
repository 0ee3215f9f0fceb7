package main

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/ringcache/ringcache/internal/config"
)

// removedFile, in the data directory, keeps a node that exited because of its removal from starting again. Otherwise a
// supervisor that restarts the process with the same --join would undo the removal.
const removedFile = "removed"

// blockRejoin writes removedFile. A node without --join needs none, because it cannot rejoin with the same flags.
func blockRejoin(cfg *config.Config, log *slog.Logger) {
	if len(cfg.Join) == 0 {
		return
	}
	const text = "This node was removed from its cluster. Delete this file to let it join again.\n"
	if err := os.WriteFile(filepath.Join(cfg.DataDir(), removedFile), []byte(text), 0o600); err != nil {
		log.Warn("cannot record the removal: this node will join the cluster again if it is restarted", "err", err)
	}
}

// checkRejoin returns an error if the data directory has removedFile.
func checkRejoin(cfg *config.Config) error {
	path := filepath.Join(cfg.DataDir(), removedFile)
	if _, err := os.Stat(path); err == nil {
		return fmt.Errorf("this node was removed from its cluster: to add it again, delete the file %s and start it with --join", path)
	}
	return nil
}
