package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"
)

// launcher starts child processes and builds cached. The zero value uses os/exec and go build. Tests set the fields so
// that no child outlives them, and so that they build only once.
type launcher struct {
	newCommand func(ctx context.Context, name string, args ...string) *exec.Cmd
	build      func(ctx context.Context, dir string) error

	redisDir, valkeyDir string // "" = search PATH
	serverCPUs          string // a list for taskset; "" = those of bench
	secure              security
	module              string   // path of a module for a single Redis or Valkey, or ""
	serverFlags         []string // extra flags for ringcache nodes, or for a single Redis or Valkey
}

func (l launcher) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	name = l.path(name)
	if l.newCommand != nil {
		return l.newCommand(ctx, name, args...)
	}
	return exec.CommandContext(ctx, name, args...)
}

type process struct {
	*exec.Cmd
	log   string        // path of the output file
	ended chan struct{} // closed on exit
}

func (s *subject) start(path string, args ...string) error {
	if s.serverCPUs != "" {
		path, args = "taskset", append([]string{"-c", s.serverCPUs, s.path(path)}, args...)
	}
	p := &process{
		Cmd: s.command(context.Background(), path, args...), log: filepath.Join(s.dir, fmt.Sprintf("%d-%d.log", s.port, len(s.procs))), ended: make(chan struct{}),
	}
	log, err := os.Create(p.log)
	if err != nil {
		return err
	}
	defer log.Close()
	p.Stdout, p.Stderr = log, log
	if err := p.Start(); err != nil {
		return err
	}
	s.procs = append(s.procs, p)
	go func() {
		_ = p.Wait() // the result is in ProcessState
		close(p.ended)
	}()
	return nil
}

// errExited means that a process exited unexpectedly, which invalidates the subject's measurements.
var errExited = errors.New("exited unexpectedly")

// checkAlive returns an error with the last log line if one of the subject's processes has exited.
func (s *subject) checkAlive() error {
	for _, p := range s.procs {
		select {
		case <-p.ended:
			text, _ := os.ReadFile(p.log)
			text = bytes.TrimSpace(text)
			return fmt.Errorf("%s %w (%v): %s", filepath.Base(p.Path), errExited, p.ProcessState, text[bytes.LastIndexByte(text, '\n')+1:])
		default:
		}
	}
	return nil
}

// stop ends the subject's processes and removes its files. It is idempotent.
func (s *subject) stop() {
	s.stopProcesses()
	s.ports = nil
	_ = os.RemoveAll(s.dir) // the parent directory is removed later anyway
}

// kill is stop without a graceful shutdown, in which nodes would hand off their slots.
func (s *subject) kill() {
	for _, p := range s.procs {
		_ = p.Process.Kill() // it may have exited
	}
	s.stop()
}

func (s *subject) stopProcesses() {
	for _, p := range s.procs {
		_ = p.Process.Signal(syscall.SIGTERM) // it may have ended by itself
	}
	for _, p := range s.procs {
		timer := time.AfterFunc(stopTimeout, func() { _ = p.Process.Kill() })
		<-p.ended
		timer.Stop()
	}
	s.procs = nil
}
