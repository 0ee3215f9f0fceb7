package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/config"
)

const (
	statusTimeout = 2 * time.Second
	pipeDelay     = time.Second // time to drain a node's output after it exits
)

// child is a node that runs as a child of this process.
type child struct {
	port     string
	dir      string
	fresh    bool // the node has not joined a cluster yet, or has been removed from it
	args     []string
	env      []string // extra environment, for secrets that ps would show if they were in args
	settings config.Config
	log      *prefixLog

	cmd    *exec.Cmd
	output *lineWriter
	done   chan struct{} // nil until started; closed when the process has exited and err is set
	err    error
}

// addr returns the client address to dial.
func (n *child) addr() string { return dialable(n.settings.ListenAddrs()[0]) }

// dialable replaces a wildcard host in addr with loopback.
func dialable(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" || host == "0.0.0.0" || host == "::" {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}

// start runs exe as a node that joins others, and sends n on exits when it ends. Linux's parent-death signal fires when
// the starting thread exits, so the goroutine stays locked to its thread while the node runs.
func (n *child) start(exe string, others []*child, exits chan<- *child) error {
	if err := os.MkdirAll(n.dir, 0o700); err != nil {
		return err
	}
	join := make([]string, len(others))
	for i, o := range others {
		join[i] = o.addr()
	}
	n.output = &lineWriter{prefix: n.port, log: n.log}
	n.cmd = exec.Command(exe, append(n.args, "--join="+strings.Join(join, ","))...)
	n.cmd.Env = append(os.Environ(), n.env...)
	n.cmd.Stdout, n.cmd.Stderr = n.output, n.output
	n.cmd.SysProcAttr = childAttr()
	n.cmd.WaitDelay = pipeDelay
	n.done = make(chan struct{})
	started := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		defer close(n.done)
		err := n.cmd.Start()
		started <- err
		if err != nil {
			return
		}
		n.err = n.cmd.Wait()
		n.output.flush()
		exits <- n // never blocks: the channel has capacity for all children
	}()
	return <-started
}

// signal sends s to the node and reports whether it was running.
func (n *child) signal(s os.Signal) bool {
	if n.done == nil || n.cmd.Process == nil {
		return false
	}
	select {
	case <-n.done:
		return false
	default:
		return n.cmd.Process.Signal(s) == nil
	}
}

func (n *child) status(ctx context.Context) (*client.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	c, err := client.Dial(ctx, n.addr(), client.Options{Password: n.settings.RequirePass})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Status(ctx)
}

// exitError describes how the node exited, with its last log lines.
func (n *child) exitError() error {
	how := "exited"
	if n.err != nil {
		how += ": " + n.err.Error()
	}
	if last := n.output.tail(); last != "" && n.err != nil {
		how += "; last log lines: " + last
	}
	return fmt.Errorf("node %s %s", n.port, how)
}
