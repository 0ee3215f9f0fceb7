package clustertest

import (
	"errors"

	"golang.org/x/sys/unix"
)

// awaitStopped waits until a child has stopped or exited. On a busy machine, threads keep running after SIGSTOP.
func awaitStopped(pid int) {
	for {
		err := unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil)
		if !errors.Is(err, unix.EINTR) {
			return
		}
	}
}
