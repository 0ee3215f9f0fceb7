//go:build !linux || !amd64

package clock

func counter() Ticks { return runtimeTicks() }

func counterIsSteady() bool { return false }
