//go:build !linux

package clock

import "time"

// systemTimer is of use on Linux.
type systemTimer struct{}

func newSystemTimer(func()) *systemTimer { return nil }

func (*systemTimer) set(time.Duration) {}

func (*systemTimer) close() {}
