package main

import (
	"context"
	"errors"
	"io"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/process"
	"github.com/ringcache/ringcache/server"
)

// runCheck is the command `cached check`.
func runCheck(ctx context.Context, cfg *config.Config, stdout, stderr io.Writer) int {
	_, err := server.Start(ctx, server.Config{Process: &process.Options{Config: *cfg, DryRun: stdout}})
	if !errors.Is(err, server.ErrStopped) {
		return fail(stderr, exitFailed, err)
	}
	return exitDone
}
