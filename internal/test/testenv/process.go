package testenv

import (
	"bytes"
	"context"
	"io"
	"os/exec"
	"sync"
	"syscall"
	"time"
)

// A Group is a process group whose members, with their descendants, do not outlive the test process.
//
// Its leader is a shell that reads from a pipe, and kills the group at end of file. The kernel closes the pipe however
// the test process ends, even on SIGKILL. Linux's parent-death signal would not do: it misses grandchildren, and it
// fires when the thread that started the child exits, which the threads of event loops do.
type Group struct {
	leader *exec.Cmd
	pipe   io.Closer
}

// watchdog is the script of a group's leader. It ignores SIGHUP, which the kernel sends to an orphaned group that has a
// stopped member. It prints a line once it does.
const watchdog = `trap '' HUP; echo; read -r _; kill -s KILL 0`

// NewGroup starts an empty group. It panics if the system cannot start a shell.
func NewGroup() *Group {
	leader := exec.Command("/bin/sh", "-c", watchdog)
	leader.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	pipe, ready := must(leader.StdinPipe()), must(leader.StdoutPipe())
	if err := leader.Start(); err != nil {
		panic(err)
	}
	must(ready.Read(make([]byte, 1)))
	return &Group{leader: leader, pipe: pipe}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// CommandContext is [exec.CommandContext] for a member of the group.
func (g *Group) CommandContext(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: g.leader.Process.Pid}
	return cmd
}

// Kill sends SIGKILL to all members. The group cannot be used afterwards.
func (g *Group) Kill() {
	_ = g.pipe.Close()
	_ = g.leader.Wait() // always an error: the leader kills itself with the group
}

// children is the default process group, used by Command and CommandContext.
var children = sync.OnceValue(NewGroup)

// Command is [exec.Command] for tests: the process and its descendants are killed when the test process ends.
func Command(name string, args ...string) *exec.Cmd {
	return CommandContext(context.Background(), name, args...)
}

// CommandContext is like [Command], and also kills the process when ctx is done.
func CommandContext(ctx context.Context, name string, args ...string) *exec.Cmd {
	return children().CommandContext(ctx, name, args...)
}

// process is a server that runs for a test.
type process struct {
	cmd    *exec.Cmd
	output bytes.Buffer  // may be read once done is closed
	done   chan struct{} // closed when the process has exited
}

// outputDelay bounds the wait for a process's output after it has exited, as a child of its own may hold the pipe.
const outputDelay = time.Second

func start(name string, args ...string) (*process, error) {
	p := &process{cmd: Command(name, args...), done: make(chan struct{})}
	p.cmd.Stdout, p.cmd.Stderr, p.cmd.WaitDelay = &p.output, &p.output, outputDelay
	if err := p.cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		defer close(p.done)
		_ = p.cmd.Wait() // the exit status is irrelevant: servers end by being killed
	}()
	return p, nil
}

// stop kills the process and waits for it.
func (p *process) stop() {
	_ = p.cmd.Process.Kill() // it may have exited by itself
	<-p.done
}
