package boot

import (
	"fmt"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/command/all"
)

// newCommandTable returns the node's commands, with its rename-command lines applied.
func newCommandTable(cfg *config.Config) (*command.Table, error) {
	table := all.NewTable(admin.Rows())
	for _, r := range cfg.Renames {
		if err := table.Rename(r.From, r.To); err != nil {
			return nil, config.Mistake(fmt.Errorf("rename-command %.64s: %w", r.From, err))
		}
	}
	return table, nil
}
