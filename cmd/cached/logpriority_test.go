package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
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

// TestUnitRestartsACrashedNode ends a node through the Go runtime, whose exit status is the same after a panic.
func TestUnitRestartsACrashedNode(t *testing.T) {
	unit, err := os.ReadFile("../../deploy/systemd/ringcache.service")
	if err != nil {
		t.Fatal(err)
	}
	cmd := testenv.Command(os.Args[0], "--port", strconv.Itoa(testenv.FreePort(t)), "--dir", t.TempDir())
	cmd.Env = append(os.Environ(), realNode+"=yes", "GOTRACEBACK=single")
	var log output
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	log.wait(t, "level=")
	cmd.Process.Signal(syscall.SIGABRT)
	cmd.Wait()
	status := cmd.ProcessState.ExitCode()
	if line := regexp.MustCompile(fmt.Sprintf(`(?m)^(RestartPrevent|Success)ExitStatus=.*\b%d\b`, status)).Find(unit); line != nil {
		t.Errorf("a crashed node exits with %d, and the unit has %s", status, line)
	}
}

// Children of a service inherit JOURNAL_STREAM, so only a process whose standard error is that stream may write
// priorities.
func TestWrongSettingHasItsPriority(t *testing.T) {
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
		if text, _ := os.ReadFile(stream.Name()); !strings.HasPrefix(string(text), want) {
			t.Errorf("standard error has %q, want the prefix %q", text, want)
		}
	}
}
