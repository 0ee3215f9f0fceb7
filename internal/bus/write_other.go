//go:build !unix

package bus

import "syscall"

// rawTryWriter leaves all writing to a goroutine.
func rawTryWriter(syscall.RawConn) func([]byte) int { return writeNothing }
