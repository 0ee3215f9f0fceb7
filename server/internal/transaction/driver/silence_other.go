//go:build !linux

package driver

import (
	"syscall"
	"time"
)

// limitSilence does nothing: this system cannot do it.
func limitSilence(syscall.RawConn, time.Duration) {}
