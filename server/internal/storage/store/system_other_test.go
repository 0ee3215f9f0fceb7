//go:build !linux

package store

import (
	"errors"
	"time"
)

func residentPages([]byte) (int, error) { return 0, errors.ErrUnsupported }

var processStart = time.Now()

// cpuTime falls back to wall time.
func cpuTime() time.Duration { return time.Since(processStart) }
