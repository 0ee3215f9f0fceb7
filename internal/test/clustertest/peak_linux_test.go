package clustertest

import (
	"os"
	"os/exec"
	"runtime/debug"
	"syscall"
	"testing"
)

// measurePeaks returns a function that gives the peak RSS in MB of a program that starts later, and has ended.
// Linux reports at least the parent's peak for a child, so it first discards what earlier tests have left of that.
func measurePeaks(t *testing.T) (peakMB func(*exec.Cmd) int64) {
	t.Helper()
	debug.FreeOSMemory()
	if err := os.WriteFile("/proc/self/clear_refs", []byte("5"), 0); err != nil {
		t.Fatal(err)
	}
	return func(cmd *exec.Cmd) int64 { return cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss >> 10 }
}
