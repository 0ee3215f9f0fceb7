//go:build unix

package tlsconn

import "syscall"

// writeNow writes as much of p as the socket accepts without blocking. The next blocking write reports any error.
func writeNow(raw syscall.RawConn, p []byte) (n int) {
	_ = raw.Write(func(fd uintptr) bool {
		n, _ = syscall.Write(int(fd), p)
		return true
	})
	return max(n, 0)
}
