package boot

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/process"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/observe/logs"
)

// TestLogHidesSecrets checks that neither the log output nor the logs view shows a current, old or truncated secret.
// The exit error must appear only in the view.
func TestLogHidesSecrets(t *testing.T) {
	var out bytes.Buffer
	p := testLog(config.Config{RequirePass: "hunter2", ClusterSecret: "hunter2-and-more"}, &out)
	p.secrets.learn(&config.Config{RequirePass: "node", ClusterSecret: "hunter2-and-more"})
	log := slog.New(p).With("self", "host:7000")
	log.Warn("a script logs: hunter2 and hunter2-and-more")
	log.Warn("a script logs: " + strings.Repeat("x", 2025) + "hunter2" + strings.Repeat("x", 100))
	log.Warn("a node is down", "err", errors.New("AUTH hunter2"))
	recordExitError(log, nil)
	recordExitError(log, control.ErrRestartRequired) // a restart, not an exit
	recordExitError(log, control.ErrRemoved)
	recordExitError(log, errors.New("the disk is gone"))

	n := rpc.NewRegistry(rpc.Member{Addr: "host:7000"}, nil)
	defer logs.NewService(p.buffer, n, nil).Close()
	view, err := n.View(t.Context(), "logs", nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{out.String(), string(view)} {
		if strings.Contains(text, "hunt") || strings.Contains(text, "and-more") || !strings.Contains(text, "AUTH (hidden)") || !strings.Contains(text, "a node is down") {
			t.Error(text)
		}
	}
	if strings.Count(string(view), "the node is exiting") != 1 || strings.Contains(string(view), "self") || strings.Contains(out.String(), "the node is exiting") {
		t.Errorf("the view: %s\nstandard error: %s", view, &out)
	}
}

// BenchmarkLogFlood measures the cost of one log line to its caller.
func BenchmarkLogFlood(b *testing.B) {
	p := testLog(config.Default(), io.Discard)
	h := slog.New(p).With("self", "host:7000").Handler()
	b.ReportAllocs()
	for b.Loop() {
		h.Handle(b.Context(), slog.NewRecord(time.Now(), slog.LevelWarn, "a script logs: this is a flood, and its line 12345", 0))
	}
}

func testLog(cfg config.Config, w io.Writer) *nodeLog {
	o := process.Options{Config: cfg, LogLevel: new(slog.LevelVar)}
	return newNodeLog(&Options{Options: o, Log: slog.NewTextHandler(w, nil)})
}
