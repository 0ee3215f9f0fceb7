package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestLinesHaveTheirPriority(t *testing.T) {
	for _, format := range []string{"text", "json"} {
		var out bytes.Buffer
		log := newNodeLogger(config.Config{LogFormat: format}, &out, true).With("self", "a").WithGroup("g")
		log.Warn("one\n<0>line")
		log.Error("two")
		if !regexp.MustCompile(`^<4>.*self.*\n<3>.*two.*\n$`).Match(out.Bytes()) {
			t.Errorf("%s: %q", format, out.String())
		}
	}
}

// TestWrongSettingStopsTheUnit checks the exit status against the unit. Children of a service inherit JOURNAL_STREAM,
// so only a process whose standard error is that stream may write priorities.
func TestWrongSettingStopsTheUnit(t *testing.T) {
	unit, err := os.ReadFile("../../deploy/systemd/ringcache.service")
	if err != nil {
		t.Fatal(err)
	}
	for want, otherStream := range map[string]uint64{"<3>cached: ": 0, "cached: ": 1} {
		stream, err := os.Create(filepath.Join(t.TempDir(), "journal"))
		if err != nil {
			t.Fatal(err)
		}
		var stat syscall.Stat_t
		if err := syscall.Stat(stream.Name(), &stat); err != nil {
			t.Fatal(err)
		}
		cmd := testenv.Command(os.Args[0], "--maxmemory", "much")
		cmd.Env = append(os.Environ(), realNode+"=yes", fmt.Sprintf("JOURNAL_STREAM=%d:%d", stat.Dev, stat.Ino+otherStream))
		cmd.Stderr = stream
		cmd.Run()
		stream.Close()
		if line := fmt.Sprintf("\nRestartPreventExitStatus=%d\n", cmd.ProcessState.ExitCode()); !strings.Contains(string(unit), line) {
			t.Errorf("the unit lacks %q", line)
		}
		if text, _ := os.ReadFile(stream.Name()); !strings.HasPrefix(string(text), want) {
			t.Errorf("standard error has %q, want the prefix %q", text, want)
		}
	}
}
