//go:build !linux

package clock

import "time"

func suspended() (time.Duration, bool) { return 0, false }
