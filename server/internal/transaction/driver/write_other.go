//go:build !unix

package driver

import "syscall"

// writeNow leaves all writing to a goroutine.
func writeNow(syscall.RawConn, []byte) int { return 0 }
