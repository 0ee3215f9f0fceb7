package main

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
)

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

// The first start after a crash logs and keeps the report. The second logs nothing.
func TestCrashIsLoggedOnce(t *testing.T) {
	defer debug.SetCrashOutput(nil, debug.CrashOptions{})
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, crashFile), []byte(crashReport), crashPerm); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	for range 2 {
		setUpCrashReports(slog.New(slog.NewTextHandler(&out, nil)), dir)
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
