//go:build !linux

package bus

import (
	"syscall"
	"time"
)

// limitSilence does nothing: this system cannot do it.
func limitSilence(syscall.RawConn, time.Duration) {}
