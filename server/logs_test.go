package server

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/observe/logs"
)

// TestLogHidesSecrets: neither standard error nor the view has a secret, also not an earlier password, or a part at the end of a line
// that is cut. The error with which the node ends is in the view only.
func TestLogHidesSecrets(t *testing.T) {
	var out bytes.Buffer
	p := newProcessLog(&config.Config{RequirePass: "hunter2", ClusterSecret: "hunter2-and-more"}, &out)
	p.secrets.learn(&config.Config{RequirePass: "node", ClusterSecret: "hunter2-and-more"})
	log := slog.New(p).With("self", "host:7000")
	log.Warn("a script logs: hunter2 and hunter2-and-more")
	log.Warn("a script logs: " + strings.Repeat("x", 2025) + "hunter2" + strings.Repeat("x", 100))
	log.Warn("a node is down", "err", errors.New("AUTH hunter2"))
	keepEnd(log, nil)
	keepEnd(log, control.ErrStartAnew) // the process goes on
	keepEnd(log, control.ErrRemoved)
	keepEnd(log, errors.New("the disk is gone"))
	p.out.close()

	n := rpc.NewRegistry(rpc.Member{Addr: "host:7000"}, nil)
	defer logs.Share(p.book, n, nil).Close()
	view, err := n.View(t.Context(), "logs", nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{out.String(), string(view)} {
		if strings.Contains(text, "hunt") || strings.Contains(text, "and-more") || !strings.Contains(text, "AUTH (hidden)") || !strings.Contains(text, "a node is down") {
			t.Error(text)
		}
	}
	if strings.Count(string(view), "the node ends") != 1 || strings.Contains(string(view), "self") || strings.Contains(out.String(), "the node ends") {
		t.Errorf("the view: %s\nstandard error: %s", view, &out)
	}
}

const crashReport = `panic: runtime error: index out of range [5] with length 3

goroutine 19 [running, locked to thread]:
panic({0x8a2f40?, 0xc000018120?})
	runtime/panic.go:783 +0x132
runtime.goPanicIndex(0x5, 0x3)
	runtime/panic.go:115 +0x74
github.com/ringcache/ringcache/server/internal/storage/store.(*Shard).Get(0xc0001, {0xc0002, 0x3, 0x8})
	github.com/ringcache/ringcache/server/internal/storage/store/shard.go:10 +0x1d
main.run(...)
	cmd/cached/main.go:1
created by main.main in goroutine 1

goroutine 1 [select]:
main.other()
`

// TestCrashIsToldOnce: the next start logs the report and keeps it, and the start after that says nothing.
func TestCrashIsToldOnce(t *testing.T) {
	defer debug.SetCrashOutput(nil, debug.CrashOptions{})
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, crashFile), []byte(crashReport), crashPerm); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	for range 2 {
		noteCrashes(slog.New(slog.NewTextHandler(&out, nil)), dir)
	}
	const want = `reason="panic: runtime error: index out of range [5] with length 3" in="store.(*Shard).Get < main.run"`
	if kept, _ := os.ReadFile(filepath.Join(dir, lastCrashFile)); string(kept) != crashReport || strings.Count(out.String(), "\n") != 1 || !strings.Contains(out.String(), want) {
		t.Errorf("the log has %s\nand the file %q", &out, kept)
	}
}

func FuzzCrashReport(f *testing.F) {
	f.Add(crashReport)
	f.Add("x\ngoroutine \n)/(\n()")
	f.Fuzz(func(t *testing.T, report string) {
		if reason, where := summarizeCrash(report); strings.Contains(reason+where, "\n") {
			t.Errorf("%q in %q", reason, where)
		}
	})
}

// BenchmarkLogFlood is what a line of a flood costs the goroutine that logs it.
func BenchmarkLogFlood(b *testing.B) {
	cfg := config.Default()
	p := newProcessLog(&cfg, io.Discard)
	defer p.out.close()
	h := slog.New(p).With("self", "host:7000").Handler()
	b.ReportAllocs()
	for b.Loop() {
		h.Handle(b.Context(), slog.NewRecord(time.Now(), slog.LevelWarn, "a script logs: this is a flood, and its line 12345", 0))
	}
}
