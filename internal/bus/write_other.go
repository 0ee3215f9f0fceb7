//go:build !unix

package bus

import "syscall"

// writeNow leaves all writing to a goroutine.
func writeNow(syscall.RawConn, []byte) int { return 0 }
