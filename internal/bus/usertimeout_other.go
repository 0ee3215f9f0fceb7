//go:build !linux

package bus

import (
	"syscall"
	"time"
)

// setUserTimeout does nothing, because TCP_USER_TIMEOUT is specific to Linux.
func setUserTimeout(syscall.RawConn, time.Duration) {}
