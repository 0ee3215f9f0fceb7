package httpd

import (
	"log"
	"log/slog"
	"strings"

	"github.com/ringcache/ringcache/internal/loglimit"
)

// errorLog sends net/http's errors to the node's log, at most one per second, because clients can trigger them.
func errorLog(to *slog.Logger) *log.Logger { return log.New(&errorLogWriter{log: to}, "", 0) }

type errorLogWriter struct {
	log  *slog.Logger
	line loglimit.Limiter
}

func (c *errorLogWriter) Write(p []byte) (int, error) {
	if leftOut, due := c.line.Allow(); due {
		c.log.Warn("HTTP server error", "err", strings.TrimSpace(string(p)), "unlogged_before", leftOut)
	}
	return len(p), nil
}
