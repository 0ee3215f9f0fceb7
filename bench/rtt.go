package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"
)

const (
	rttUsage = "round-trip `time` to add between all servers and clients"
	// maxRTT stays well below the default node timeout.
	maxRTT = 100 * time.Millisecond
)

// With -rtt, three processes run with the same arguments. The first starts the second in a new network namespace. The
// second relays the packets there, and starts the third, which measures. The relay is a process of its own so that the
// load generator's goroutines and garbage collection do not delay it.
const (
	roleVariable = "BENCH_RTT_ROLE"
	roleRelay    = "relay"
	roleMeasure  = "measure"
)

// exitStatusError is the failure of another bench process, which has printed its error.
type exitStatusError int

func (e exitStatusError) Error() string { return "exit status " + strconv.Itoa(int(e)) }

// withRTT calls measure in a process whose traffic to 127.0.0.1, and that of its children, is delayed by -rtt.
func (o *options) withRTT(ctx context.Context, measure func() error) error {
	switch role := os.Getenv(roleVariable); {
	case o.rtt < 0 || o.rtt > maxRTT:
		return fmt.Errorf("-rtt must be 0 to %v (%w)", maxRTT, errUsage)
	case o.rtt == 0 || role == roleMeasure:
		return measure()
	case role == roleRelay:
		if err := o.delayLoopback(ctx, o.rtt/2); err != nil {
			return fmt.Errorf("-rtt needs Linux, iproute2 and access to /dev/net/tun: %w", err)
		}
		return o.runSelf(ctx, roleMeasure, nil)
	}
	if err := o.runSelf(ctx, roleRelay, newNamespaces()); err != nil {
		return fmt.Errorf("-rtt: run in new user and network namespaces: %w", err)
	}
	return nil
}

// runSelf runs this program again in another role.
func (l launcher) runSelf(ctx context.Context, role string, attr *syscall.SysProcAttr) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := l.command(ctx, self, os.Args[1:]...)
	cmd.Env, cmd.SysProcAttr = append(os.Environ(), roleVariable+"="+role), attr
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // lets it stop its servers
	err = cmd.Run()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) && exit.Exited() {
		return exitStatusError(exit.ExitCode())
	}
	return err
}
