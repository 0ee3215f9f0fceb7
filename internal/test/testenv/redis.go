package testenv

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

const (
	startTimeout  = time.Minute // longest wait for redis-server to answer PING; about 20 ms is normal
	pollInterval  = 5 * time.Millisecond
	startAttempts = 3 // another process may take the free port first
)

// ringcache replies like Redis TargetVersion. By default, tests compare it with OlderVersion, which Debian 12 ships.
// Package oracle lists the differences.
const (
	TargetVersion = "7.2"
	OlderVersion  = "7.0"
)

// versionVariable can be set to TargetVersion to compare with that version instead.
const versionVariable = "RINGCACHE_MODEL"

// ReferenceRedis returns the path and version of the redis-server to compare with. If the selected version is not
// installed, it ends the test with [Missing].
func ReferenceRedis(t testing.TB) (path, version string) {
	t.Helper()
	path, version = Tool(t, "redis-server"), OlderVersion
	if os.Getenv(versionVariable) == TargetVersion {
		version = TargetVersion
	}
	out, err := Command(path, "--version").Output()
	if err != nil {
		t.Fatalf("%s --version: %v", path, err)
	}
	if !strings.Contains(string(out), " v="+version+".") {
		Missing(t, "redis-server "+version)
	}
	return path, version
}

// RedisServer runs a redis-server without persistence on a free loopback port until the test ends, and returns its
// address. args are extra flags.
func RedisServer(t testing.TB, args ...string) (addr string) {
	t.Helper()
	return runRedis(t, Tool(t, "redis-server"), args)
}

// TargetRedisServer is RedisServer for tests that need exactly TargetVersion, which .ci/redis installs.
func TargetRedisServer(t testing.TB, args ...string) (addr string) {
	t.Helper()
	return runRedis(t, Tool(t, "redis-server-"+TargetVersion), args)
}

// Server is the program name of a Redis or Valkey release that .ci/redis installs.
type Server string

// The servers whose data ringcache imports, and whose commands it implements.
const (
	Redis7  Server = "redis-server"
	Redis72 Server = "redis-server-" + TargetVersion
	Redis8  Server = "redis-server-8.8"
	Valkey9 Server = "valkey-server-9.1"
)

// Start is [RedisServer] for this release. The first argument may be a config file.
func (s Server) Start(t testing.TB, args ...string) (addr string) {
	t.Helper()
	return runRedis(t, Tool(t, string(s)), args)
}

func runRedis(t testing.TB, path string, args []string) (addr string) {
	t.Helper()
	var err error
	for range startAttempts {
		if addr, err = startRedis(t, path, args); err == nil {
			return addr
		}
	}
	t.Fatalf("redis-server: %v", err)
	return ""
}

func startRedis(t testing.TB, path string, args []string) (string, error) {
	t.Helper()
	port := strconv.Itoa(FreePort(t))
	addr := net.JoinHostPort("127.0.0.1", port)
	base := []string{"--port", port, "--bind", "127.0.0.1", "--save", "", "--appendonly", "no", "--dir", t.TempDir(), "--daemonize", "no"}
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		base, args = append([]string{args[0]}, base...), args[1:]
	}
	p, err := start(path, append(base, args...)...)
	if err != nil {
		return "", err
	}
	if err := p.awaitPing(addr); err != nil {
		p.stop()
		return "", fmt.Errorf("%w; its output:\n%s", err, p.output.String())
	}
	t.Cleanup(p.stop)
	return addr, nil
}

func (p *process) awaitPing(addr string) error {
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	deadline := time.After(startTimeout)
	for {
		if ping(addr) == nil {
			return nil
		}
		select {
		case <-p.done:
			return errors.New("it ended at once")
		case <-deadline:
			return fmt.Errorf("no answer at %s within %s", addr, startTimeout)
		case <-tick.C:
		}
	}
}

func ping(addr string) error {
	c, err := net.DialTimeout("tcp", addr, time.Second)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(time.Second)); err != nil {
		return err
	}
	if _, err := c.Write([]byte("PING\r\n")); err != nil {
		return err
	}
	line, err := bufio.NewReader(c).ReadString('\n')
	if err == nil && !strings.HasPrefix(line, "+PONG") && !strings.HasPrefix(line, "-NOAUTH") {
		return fmt.Errorf("PING is answered %q", line)
	}
	return err
}
