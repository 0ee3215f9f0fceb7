package clock

import (
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// systemTimer is a timerfd, with a goroutine that waits for it through the network poller.
type systemTimer struct {
	fd    int
	file  *os.File
	ended chan struct{}
}

// newSystemTimer returns an unarmed timer, or nil if timerfd is unavailable.
func newSystemTimer(fire func()) *systemTimer {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil
	}
	t := &systemTimer{fd: fd, file: os.NewFile(uintptr(fd), "timer"), ended: make(chan struct{})}
	if t.file.SetReadDeadline(time.Time{}) != nil { // the poller does not support the descriptor
		_ = t.file.Close()
		return nil
	}
	go func() {
		defer close(t.ended)
		for count := make([]byte, 8); ; fire() {
			if _, err := t.file.Read(count); err != nil {
				return
			}
		}
	}()
	return t
}

// set arms the timer and cannot fail. It uses a raw system call to avoid waking the runtime's sysmon thread.
func (t *systemTimer) set(after time.Duration) {
	at := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(after, 1)))} // 0 would disarm the timer
	_, _, _ = unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, uintptr(t.fd), 0, uintptr(unsafe.Pointer(&at)), 0, 0, 0)
}

func (t *systemTimer) close() {
	_ = t.file.Close()
	<-t.ended
}
