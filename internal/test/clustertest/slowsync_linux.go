package clustertest

import (
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A slow disk needs neither root nor a changed program: a seccomp filter makes the kernel report each fsync and
// fdatasync to the test, which lets the call continue after a delay. See seccomp_unotify(2); it needs Linux 5.5.

// syncCall is struct seccomp_notif, and syncVerdict is struct seccomp_notif_resp.
type (
	syncCall struct {
		id uint64
		_  [72]byte
	}
	syncVerdict struct {
		id    uint64
		_     [12]byte
		flags uint32
	}
)

// startWithSyncDelay starts cmd so that each of its syncs waits for delay, which may change at any time.
func startWithSyncDelay(cmd *exec.Cmd, delay *atomic.Int64) error {
	started := make(chan error, 1)
	go func() {
		// The child inherits the filter of this thread, which ends with the goroutine, because it stays locked.
		runtime.LockOSThread()
		listener, err := filterSyncs()
		if err == nil {
			err = cmd.Start()
			go delaySyncs(listener, delay)
		}
		started <- err
	}()
	return <-started
}

// filterSyncs installs the filter on the calling thread, and returns the descriptor that reports the calls.
func filterSyncs() (listener int, err error) {
	const isCall, ret = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	rules := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: isCall, K: unix.SYS_FSYNC, Jt: 2},
		{Code: isCall, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: ret, K: unix.SECCOMP_RET_ALLOW},
		{Code: ret, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, fmt.Errorf("%w: %w", errNoSyncDelay, err)
	}
	program := &unix.SockFprog{Len: uint16(len(rules)), Filter: &rules[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_NEW_LISTENER, uintptr(unsafe.Pointer(program)))
	if errno != 0 {
		return 0, fmt.Errorf("%w: %w", errNoSyncDelay, errno)
	}
	return int(fd), nil
}

// delaySyncs answers the reported calls until no process has the filter any more.
func delaySyncs(listener int, delay *atomic.Int64) {
	var pending sync.WaitGroup // at most one for each thread of the node
	defer unix.Close(listener)
	defer pending.Wait()
	for {
		fds := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if _, err := unix.Poll(fds, -1); errors.Is(err, unix.EINTR) {
			continue
		}
		if fds[0].Revents != unix.POLLIN {
			return
		}
		call := new(syncCall)
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(call))); errno != 0 {
			continue // a signal has interrupted the caller
		}
		pending.Go(func() {
			<-time.After(time.Duration(delay.Load()))
			verdict := &syncVerdict{id: call.id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
			// This fails only if the caller has been interrupted or killed.
			_, _, _ = unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(verdict)))
		})
	}
}
