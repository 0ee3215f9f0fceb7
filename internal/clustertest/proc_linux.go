package clustertest

import (
	"errors"

	"golang.org/x/sys/unix"
)

// awaitStopped returns when all threads of a child have stopped, or it has ended. On a busy machine they go on for a while after SIGSTOP has been sent.
func awaitStopped(pid int) {
	for {
		err := unix.Waitid(unix.P_PID, pid, new(unix.Siginfo), unix.WSTOPPED|unix.WEXITED|unix.WNOWAIT, nil)
		if !errors.Is(err, unix.EINTR) {
			return
		}
	}
}
