package store

import (
	"bytes"
	"os"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const residentPiece = 1 << 30 // bytes per mincore call, because arenas are huge

// residentPages returns how many pages of m are resident, in units of osPage.
func residentPages(m []byte) (n int, err error) {
	own := os.Getpagesize()
	vec := make([]byte, residentPiece/own)
	for len(m) > 0 {
		piece := m[:min(len(m), residentPiece)]
		m = m[len(piece):]
		// The call is not in the unix package.
		if _, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&piece[0])), uintptr(len(piece)),
			uintptr(unsafe.Pointer(&vec[0]))); errno != 0 {
			return 0, errno
		}
		flags := vec[:(len(piece)+own-1)/own]
		if bytes.Count(flags, []byte{0}) == len(flags) {
			continue // most of a mapping is untouched
		}
		for page := range slices.Chunk(flags, osPage/own) {
			some := byte(0)
			for _, b := range page {
				some |= b
			}
			n += int(some & 1)
		}
	}
	return n, nil
}

// cpuTime returns the current thread's CPU time. The goroutine must be locked to its thread.
func cpuTime() time.Duration {
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts); err != nil {
		panic(err)
	}
	return time.Duration(ts.Nano())
}
