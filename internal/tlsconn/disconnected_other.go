//go:build !linux

package tlsconn

import "syscall"

func disconnected(syscall.RawConn) bool { return false }
