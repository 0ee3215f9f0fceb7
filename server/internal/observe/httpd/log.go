package httpd

import (
	"log"
	"log/slog"
	"strings"

	"github.com/ringcache/ringcache/internal/seldom"
)

// errorLog passes the complaints of net/http on to the node's log. Clients can cause them, so there is one a second at most.
func errorLog(to *slog.Logger) *log.Logger { return log.New(&complaints{log: to}, "", 0) }

type complaints struct {
	log  *slog.Logger
	line seldom.Line
}

func (c *complaints) Write(p []byte) (int, error) {
	if leftOut, due := c.line.Due(); due {
		c.log.Warn("an error at the HTTP port", "err", strings.TrimSpace(string(p)), "unlogged_before", leftOut)
	}
	return len(p), nil
}
