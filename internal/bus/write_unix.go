//go:build unix

package bus

import "syscall"

// rawTryWriter is TryWriter for a plaintext socket. Its closures share their variables, so a write does not allocate.
func rawTryWriter(c syscall.RawConn) func([]byte) int {
	var out []byte
	var n int
	write := func(fd uintptr) bool {
		var tried bool
		if n, tried = rawSend(fd, out); !tried {
			n, _ = syscall.Write(int(fd), out)
		}
		return true // do not wait until the socket is writable
	}
	return func(p []byte) int {
		out, n = p, 0
		_ = c.Write(write)
		out = nil
		return max(n, 0)
	}
}
