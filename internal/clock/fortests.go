package clock

import "time"

// virtual says that the package follows the clock of a testing/synctest bubble, which system timers do not.
var virtual bool

// Virtualize makes the package follow the virtual clock of the calling testing/synctest bubble, until restore is called.
// The state of the package is global, so nothing outside the bubble may use it meanwhile: the test must not be parallel.
func Virtualize() (restore func()) {
	realStart, realMachine, realRegulars := start, machine, regulars
	start = time.Now().Add(-time.Millisecond) // callers take a Mono of zero for "never"
	machine = newWatch(start, func() (time.Duration, bool) { return 0, true })
	regulars, virtual = &schedule{}, true
	return func() { start, machine, regulars, virtual = realStart, realMachine, realRegulars, false }
}
