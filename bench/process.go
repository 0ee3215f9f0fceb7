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
}

func (l launcher) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	if l.newCommand != nil {
		return l.newCommand(ctx, name, args...)
	}
	return exec.CommandContext(ctx, name, args...)
}

// process is one of a subject's.
type process struct {
	*exec.Cmd
	log   string        // the file with what it prints
	ended chan struct{} // closed when it has
}

func (s *subject) start(path string, args ...string) error {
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
		_ = p.Wait() // ProcessState has it
		close(p.ended)
	}()
	return nil
}

// errEnded is wrapped by what says that a process of a subject has ended by itself: figures of the others are not those of the subject.
var errEnded = errors.New("has ended")

// lives returns an error if one of the subject's processes has ended, with the last that it printed.
func (s *subject) lives() error {
	for _, p := range s.procs {
		select {
		case <-p.ended:
			text, _ := os.ReadFile(p.log)
			text = bytes.TrimSpace(text)
			return fmt.Errorf("%s %w (%v): %s", filepath.Base(p.Path), errEnded, p.ProcessState, text[bytes.LastIndexByte(text, '\n')+1:])
		default:
		}
	}
	return nil
}

// stop ends the subject's processes and removes its files. It may be called again.
func (s *subject) stop() {
	for _, p := range s.procs {
		_ = p.Process.Signal(syscall.SIGTERM) // it may have ended by itself
	}
	for _, p := range s.procs {
		timer := time.AfterFunc(stopTimeout, func() { _ = p.Process.Kill() })
		<-p.ended
		timer.Stop()
	}
	s.procs, s.ports = nil, nil
	_ = os.RemoveAll(s.dir) // the directory around it goes at the end
}
