//go:build !linux

package store_test

import "time"

// threadCPU is unavailable on this OS, so callers fall back to wall time.
func threadCPU() (used time.Duration, known bool) { return 0, false }
