package clock

import (
	"os"
	"slices"
	"strings"
)

// Tick reads the clock of [Ticks]. It chooses the clock in assembly, which saves a call.
func Tick() Ticks

// counter reads the processor's time stamp counter.
func counter() Ticks

// counterIsSteady reports whether the kernel trusts the TSC to have a constant rate and to agree across CPUs.
func counterIsSteady() bool {
	sources, err := os.ReadFile("/sys/devices/system/clocksource/clocksource0/available_clocksource")
	return err == nil && slices.Contains(strings.Fields(string(sources)), "tsc")
}
