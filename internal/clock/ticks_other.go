//go:build !linux || !amd64

package clock

// Tick reads the clock of [Ticks].
func Tick() Ticks { return runtimeTicks() }

func counter() Ticks { return runtimeTicks() }

func counterIsSteady() bool { return false }
