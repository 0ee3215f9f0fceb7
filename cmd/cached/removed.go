package main

import (
	"context"
	"log/slog"
	"os"
	"strconv"

	"github.com/ringcache/ringcache/internal/config"
)

// afterRemoval returns when a node that was removed from its cluster may exit. A supervisor would restart it with the
// same --join, and so undo the removal. Such a node therefore waits until it is stopped.
func afterRemoval(ctx context.Context, cfg *config.Config, log *slog.Logger) {
	if len(cfg.Join) > 0 && mayBeRestarted(cfg) {
		log.Warn("this node serves nothing any more: stop its service or container. It does not exit, because a restart would make it join again")
		<-ctx.Done()
	}
}

// mayBeRestarted reports whether the process runs under systemd or supervisord, or is a container's main process.
func mayBeRestarted(cfg *config.Config) bool {
	return os.Getpid() == 1 || cfg.Supervised == "systemd" || os.Getenv("SYSTEMD_EXEC_PID") == strconv.Itoa(os.Getpid()) ||
		os.Getenv("SUPERVISOR_ENABLED") != "" || os.Getppid() == 1 && inContainer()
}

func inContainer() bool {
	_, err := os.Stat("/.dockerenv")
	return err == nil || os.Getenv("container") != "" || os.Getenv("KUBERNETES_SERVICE_HOST") != ""
}
