//go:build !unix

package tlsconn

import "syscall"

func writeNow(syscall.RawConn, []byte) int { return 0 }
