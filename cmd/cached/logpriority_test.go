package main

import (
	"bytes"
	"errors"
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
func TestWrongSettingUnderSystemd(t *testing.T) {
	dir := t.TempDir()
	missing, empty, includer := dir+"/missing", dir+"/empty", dir+"/includer"
	if err := errors.Join(os.WriteFile(empty, nil, 0o600), os.WriteFile(includer, []byte("include "+missing), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		flag        string
		otherStream uint64
		prefix      string
		status      int
	}{
		{"--maxmemory=much", 0, "<3>cached: ", exitConfig},
		{"--maxmemory=much", 1, "cached: ", exitUsage},
		{"--cluster-secret-file=" + missing, 0, "<3>cached: ", exitUsage},
		{"--requirepass-file=" + empty, 0, "<3>cached: ", exitUsage},
		{"--config=" + includer, 0, "<3>cached: ", exitUsage},
		{"--aclfile=" + includer, 0, "<3>cached: ", exitConfig},
		{"--config=" + missing, 0, "<3>cached: ", exitUsage},
	} {
		stream, err := os.Create(filepath.Join(t.TempDir(), "journal"))
		if err != nil {
			t.Fatal(err)
		}
		var stat syscall.Stat_t
		if err := syscall.Stat(stream.Name(), &stat); err != nil {
			t.Fatal(err)
		}
		cmd := testenv.Command(os.Args[0], "--maxmemory=0", "--dir", t.TempDir(), "--port", fmt.Sprint(testenv.FreePort(t)), c.flag)
		cmd.Env = append(os.Environ(), realNode+"=yes", fmt.Sprintf("JOURNAL_STREAM=%d:%d", stat.Dev, stat.Ino+c.otherStream))
		cmd.Stderr = stream
		cmd.Run()
		stream.Close()
		text, _ := os.ReadFile(stream.Name())
		if status := cmd.ProcessState.ExitCode(); !strings.HasPrefix(string(text), c.prefix) || status != c.status {
			t.Errorf("%s: status %d after %q, want %d after %q", c.flag, status, text, c.status, c.prefix)
		}
	}
}
