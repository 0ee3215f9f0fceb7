//go:build unix

package bus

import "syscall"

// writeNow writes as much of p as the socket accepts without blocking, and returns the byte count.
func writeNow(c syscall.RawConn, p []byte) (n int) {
	err := c.Write(func(fd uintptr) bool {
		n, _ = syscall.Write(int(fd), p)
		return true // do not wait until the socket is writable
	})
	if err != nil {
		return 0
	}
	return max(n, 0)
}
