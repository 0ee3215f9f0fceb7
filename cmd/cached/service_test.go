package main

import (
	"bytes"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// realNode is a variable that makes the test binary run main.
const realNode = "RINGCACHE_TEST_REAL_NODE"

// startTime bounds how long a node may take on a busy machine until it accepts clients.
const startTime = 2 * time.Minute

// supervisor fakes systemd's notification socket.
func supervisor(t *testing.T, dir string) (variable string, next func() string) {
	t.Helper()
	path := filepath.Join(dir, "notify")
	c, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return "NOTIFY_SOCKET=" + path, func() string {
		b := make([]byte, 100)
		c.SetReadDeadline(time.Now().Add(startTime))
		n, err := c.Read(b)
		if err != nil {
			t.Errorf("the node says nothing: %v", err)
		}
		return string(b[:n])
	}
}

// TestDebianConf starts a node with Debian's unmodified redis.conf, overriding its port, paths and supervision.
func TestDebianConf(t *testing.T) {
	redis := testenv.Tool(t, "redis-server")
	conf := filepath.Join(filepath.Dir(redis), "..", "..", "etc", "redis", "redis.conf")
	if _, err := os.ReadFile(conf); err != nil {
		testenv.Missing(t, "a readable redis.conf of Debian's redis-server")
	}
	dir, err := os.MkdirTemp("", "cached-conf-") // socket paths must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	variable, next := supervisor(t, dir)
	port := strconv.Itoa(testenv.FreePort(t))
	cmd := testenv.Command(os.Args[0], "--config", conf, "--port", port, "--dir", filepath.Join(dir, "data"), "--logfile", "node.log", "--pidfile", "node.pid",
		"--supervised", "systemd")
	cmd.Env = append(os.Environ(), realNode+"=yes", variable)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	if got := next(); got != "READY=1" {
		cmd.Process.Kill()
		<-ended
		t.Fatalf("the node says %q\n%s", got, stderr.String())
	}

	c, err := client.Dial(t.Context(), "127.0.0.1:"+port, client.Options{})
	if err != nil {
		t.Error(err)
	} else {
		if _, err := c.Status(t.Context()); err != nil {
			t.Error(err)
		}
		c.Close()
	}
	pid, err := os.ReadFile(filepath.Join(dir, "data", "node.pid"))
	if err != nil || string(pid) != strconv.Itoa(cmd.Process.Pid)+"\n" {
		t.Errorf("the file with the process id has %q, %v", pid, err)
	}
	cmd.Process.Signal(syscall.SIGTERM)
	if got := next(); got != "STOPPING=1" {
		t.Errorf("the node says %q", got)
	}
	exit := <-ended
	if _, err := os.Stat(filepath.Join(dir, "data", "node.pid")); err == nil {
		t.Error("the file with the process id outlives the node")
	}
	log, err := os.ReadFile(filepath.Join(dir, "data", "node.log"))
	if err != nil {
		t.Fatal(err)
	}
	if exit != nil {
		t.Errorf("the node ends with %v\n%s%s", exit, log, stderr.String())
	}
	if n := strings.Count(string(log), "ignoring Redis settings that have no effect in ringcache: "); n != 1 {
		t.Errorf("the log lists what has no effect %d times:\n%s", n, log)
	}
	for _, want := range []string{"always-show-logo", "daemonize yes: this node stays in the foreground", "serving clients"} {
		if !strings.Contains(string(log), want) {
			t.Errorf("the log does not have %q:\n%s", want, log)
		}
	}
	if !strings.Contains(stderr.String(), "stays in the foreground") || !strings.Contains(stderr.String(), "node.log") {
		t.Errorf("who looks at the terminal reads %q", stderr.String())
	}
}

// The log file is recreated after rotation. If that fails, lines go to the fallback.
func TestLogFile(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "logs")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	var other bytes.Buffer
	f := &logFile{filepath.Join(dir, "node.log"), &other}
	write := func(line string) {
		if n, err := f.Write([]byte(line)); n != len(line) || err != nil {
			t.Errorf("%q: %d, %v", line, n, err)
		}
	}
	write("one\n")
	if err := os.Rename(f.path, f.path+".1"); err != nil {
		t.Fatal(err)
	}
	write("two\n")
	write("three\n")
	old, _ := os.ReadFile(f.path + ".1")
	now, _ := os.ReadFile(f.path)
	if string(old) != "one\n" || string(now) != "two\nthree\n" {
		t.Errorf("the old file has %q, the new one %q", old, now)
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	write("four\n")
	if other.String() != "four\n" {
		t.Errorf("without the folder, %q is left", other.String())
	}
}

func TestExtendStopTimeout(t *testing.T) {
	dir, err := os.MkdirTemp("", "cached-stop-") // socket paths must be short
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	variable, next := supervisor(t, dir)
	name, path, _ := strings.Cut(variable, "=")
	t.Setenv(name, path)
	extendStopTimeout(&config.Config{Supervised: "no"}, slog.Default(), time.Second)
	extendStopTimeout(&config.Config{Supervised: "systemd"}, slog.Default(), 41*time.Second)
	if got := next(); got != "EXTEND_TIMEOUT_USEC=41000000" {
		t.Errorf("the node says %q", got)
	}
}
