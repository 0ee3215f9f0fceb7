//go:build unix

package bus

import "syscall"

// writeNow writes what the system takes at once, and answers how much that is.
func writeNow(c syscall.RawConn, p []byte) (n int) {
	err := c.Write(func(fd uintptr) bool {
		n, _ = syscall.Write(int(fd), p) //nolint:gosec // a descriptor fits
		return true                      // it must not wait
	})
	if err != nil {
		return 0
	}
	return max(n, 0)
}
