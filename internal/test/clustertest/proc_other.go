//go:build !linux

package clustertest

import (
	"os/exec"
	"sync/atomic"
)

func awaitStopped(int) {}

func startWithSyncDelay(*exec.Cmd, *atomic.Int64) error { return errNoSyncDelay }
