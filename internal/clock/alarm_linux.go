package clock

import (
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// systemTimer is a timerfd, and a goroutine that waits for it as for a connection.
type systemTimer struct {
	fd    int
	file  *os.File
	ended chan struct{}
}

// newSystemTimer returns a timer that is not set, or nil if the system gives none.
func newSystemTimer(fire func()) *systemTimer {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil
	}
	t := &systemTimer{fd: fd, file: os.NewFile(uintptr(fd), "timer"), ended: make(chan struct{})}
	if t.file.SetReadDeadline(time.Time{}) != nil { // the runtime does not watch it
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

// set can't fail. It does not tell the scheduler of the call, because that would wake the thread which watches over system calls.
func (t *systemTimer) set(after time.Duration) {
	at := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(max(after, 1)))} // 0 would turn it off
	_, _, _ = unix.RawSyscall6(unix.SYS_TIMERFD_SETTIME, uintptr(t.fd), 0, uintptr(unsafe.Pointer(&at)), 0, 0, 0)
}

func (t *systemTimer) close() {
	_ = t.file.Close()
	<-t.ended
}
