// Package testenv gives tests the programs that they run beside themselves, above all a real redis-server to compare with.
// A program that is missing skips the test on a laptop and fails it where CI is set: a check that silently does nothing is
// worse than none.
package testenv

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

const (
	startTimeout = time.Minute           // for redis-server to answer PING: it takes about 20 ms, more on a machine under load
	stopTimeout  = time.Minute           // for it to end on SIGTERM, before it is killed
	pollInterval = 10 * time.Millisecond // between two looks at whether it answers
	starts       = 3                     // attempts, as another process may take the free port first
)

// Tool is the path of a program on this machine. Where it is missing the test is skipped, or fails if CI is set.
func Tool(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	switch {
	case err == nil:
	case os.Getenv("CI") != "":
		t.Fatalf("%s is not installed, and CI is set", name)
	default:
		t.Skipf("%s is not installed: on Debian, apt-get install %s", name, debianPackage(name))
	}
	return path
}

// clientsVariable names the folder into which .ci/clients has installed client libraries of other languages.
const clientsVariable = "RINGCACHE_CLIENTS"

// Clients is the folder with the programs that use client libraries of other languages. Where there is none the test is skipped, or fails if CI is set.
func Clients(t testing.TB) string {
	t.Helper()
	Plainly(t, "other tests send the same commands")
	dir := os.Getenv(clientsVariable)
	switch {
	case dir != "":
	case os.Getenv("CI") != "":
		t.Fatal(clientsVariable + " is not set, and CI is")
	default:
		t.Skip("only with " + clientsVariable + ", as `make clients` runs it: it needs node, python and php")
	}
	return dir
}

// debianPackage is what to install to get a program.
func debianPackage(program string) string {
	switch {
	case strings.HasPrefix(program, "redis-"):
		return "redis-server redis-tools"
	case program == "promtool":
		return "prometheus"
	}
	return program
}

// Model is the version of Redis whose replies ringcache's are to equal. OlderModel is the one that Debian 12 has, and that tests compare with:
// internal/oracle knows in what the two differ.
const (
	Model      = "7.2"
	OlderModel = "7.0"
)

// modelVariable names another version to compare with: Model.
const modelVariable = "RINGCACHE_MODEL"

// ModelRedis is the path of a redis-server that replies are compared with, and its version: OlderModel, or Model where RINGCACHE_MODEL says so. Where there
// is none, or only another version, the test is skipped, or fails if CI is set.
func ModelRedis(t testing.TB) (path, version string) {
	t.Helper()
	path, version = Tool(t, "redis-server"), OlderModel
	if os.Getenv(modelVariable) == Model {
		version = Model
	}
	out, err := exec.Command(path, "--version").Output()
	switch {
	case err != nil:
		t.Fatalf("%s --version: %v", path, err)
	case strings.Contains(string(out), " v="+version+"."):
	case os.Getenv("CI") != "":
		t.Fatalf("%s is not version %s, and CI is set: %s", path, version, out)
	default:
		t.Skipf("replies are compared with those of redis-server %s, which `make test` fetches; %s is another version", version, path)
	}
	return path, version
}

// RedisServer starts a redis-server for the test on a free port of 127.0.0.1, keeping nothing on disk, and returns its
// address (host:port). It is stopped when the test ends. args are added to its command line, such as "--maxmemory", "1mb".
func RedisServer(t testing.TB, args ...string) (addr string) {
	t.Helper()
	path := Tool(t, "redis-server")
	var err error
	for range starts {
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
	p, err := start(exec.Command(path, append(base, args...)...))
	if err != nil {
		return "", err
	}
	if err := p.answers(addr); err != nil {
		p.stop()
		return "", fmt.Errorf("%w; its output:\n%s", err, p.output.String())
	}
	t.Cleanup(p.stop)
	return addr, nil
}

// process is a child of the test.
type process struct {
	cmd    *exec.Cmd
	output lockedBuffer
	done   chan struct{} // closed when the child has ended
}

// start runs cmd. The child dies with the test, as far as the system can tell it: on Linux the kernel sends it a signal when
// the *thread* that started it ends, so a goroutine that keeps its thread to itself starts it and waits for its end.
func start(cmd *exec.Cmd) (*process, error) {
	p := &process{cmd: cmd, done: make(chan struct{})}
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &p.output, &p.output, dieWithParent()
	started := make(chan error)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		err := cmd.Start()
		started <- err
		if err == nil {
			_ = cmd.Wait() // its exit status is of no interest: it was told to end
			close(p.done)
		}
	}()
	return p, <-started
}

// answers waits until PING gets a reply.
func (p *process) answers(addr string) error {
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

// stop ends the child and waits for it.
func (p *process) stop() {
	_ = p.cmd.Process.Signal(syscall.SIGTERM) // it may have ended by itself
	select {
	case <-p.done:
	case <-time.After(stopTimeout):
		_ = p.cmd.Process.Kill()
		<-p.done
	}
}

// lockedBuffer is a bytes.Buffer for a writer and a reader at a time.
type lockedBuffer struct {
	mu  sync.Mutex // guards buf
	buf bytes.Buffer
}

// Write appends p.
func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

// String is what was written so far.
func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}
