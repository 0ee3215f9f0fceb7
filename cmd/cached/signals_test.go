package main

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// A node survives a closed log pipe, SIGHUP, and an attempt to start it a second time.
func TestNodeSurvivesDisruptions(t *testing.T) {
	dir := t.TempDir()
	port := strconv.Itoa(testenv.FreePort(t))
	pidFile := filepath.Join(dir, "node.pid")
	bounded, cancel := context.WithTimeout(t.Context(), startTime)
	defer cancel()
	start := func(dataDir string) *exec.Cmd {
		cmd := testenv.CommandContext(bounded, os.Args[0], "--port", port, "--dir", filepath.Join(dir, dataDir), "--pidfile", pidFile)
		cmd.Env = append(os.Environ(), realNode+"=yes")
		return cmd
	}
	node := start("data")
	log, err := node.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewReader(log)
	for serves := false; !serves; {
		line, err := lines.ReadString('\n')
		if err != nil {
			t.Fatalf("the node ends: %v, %v", err, node.Wait())
		}
		serves = strings.Contains(line, "serving clients")
	}
	log.(io.Closer).Close()

	c, err := client.Dial(t.Context(), "127.0.0.1:"+port, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.Do(t.Context(), "CONFIG", "SET", "hz", "20"); err != nil { // makes the node log a line
		t.Fatalf("after the reader of the log has ended: %v", err)
	}
	if err := node.Process.Signal(syscall.SIGHUP); err != nil {
		t.Error(err)
	}
	if _, err := c.Do(t.Context(), "PING"); err != nil {
		t.Fatalf("after SIGHUP: %v", err)
	}
	for _, dataDir := range []string{"data", "other"} {
		if out, err := start(dataDir).CombinedOutput(); err == nil || !bytes.Contains(out, []byte("in use")) {
			t.Errorf("a second node ends with %v:\n%s", err, out)
		}
	}
	if pid, err := os.ReadFile(pidFile); err != nil || string(pid) != strconv.Itoa(node.Process.Pid)+"\n" {
		t.Errorf("the file with the process id has %q, %v", pid, err)
	}
	if _, err := c.Do(t.Context(), "PING"); err != nil {
		t.Error(err)
	}
	if err := node.Process.Signal(syscall.SIGTERM); err != nil {
		t.Error(err)
	}
	if err := node.Wait(); err != nil {
		t.Errorf("the node ends with %v", err)
	}
}

// On SIGHUP, a local cluster shuts down gracefully and removes its temporary data.
func TestLocalEndsWithItsTerminal(t *testing.T) {
	heard := make(chan os.Signal, 1)
	signal.Notify(heard, syscall.SIGHUP) // or, under nohup, the child would inherit SIGHUP as ignored
	defer signal.Stop(heard)
	temp := t.TempDir()
	cmd := testenv.Command(os.Args[0], "local", "--nodes", "1", "--http-port", "0", "--port", strconv.Itoa(testenv.FreePorts(t, 1)))
	cmd.Env = append(os.Environ(), realNode+"=yes", "TMPDIR="+temp)
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewReader(stdout)
	for ready := false; !ready; {
		line, err := lines.ReadString('\n')
		if err != nil {
			t.Fatalf("the cluster ends: %v, %v", err, cmd.Wait())
		}
		ready = strings.Contains(line, "ringcache is ready")
	}
	stdout.Close() // a terminal that has closed takes no more lines
	if err := cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Error(err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("the cluster ends with %v", err)
	}
	if left, err := os.ReadDir(temp); err != nil || len(left) > 0 {
		t.Errorf("left in the folder for temporary files: %v, %v", left, err)
	}
}
