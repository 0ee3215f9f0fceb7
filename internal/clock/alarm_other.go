//go:build !linux

package clock

import "time"

// systemTimer is implemented only on Linux.
type systemTimer struct{}

func newSystemTimer(func()) *systemTimer { return nil }

func (*systemTimer) set(time.Duration) {}

func (*systemTimer) close() {}
