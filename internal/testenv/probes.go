package testenv

import (
	"runtime/pprof"
	"strings"
	"testing"
	"time"
)

// AfterProbes is a package's tests, for a check that they leave no goroutine behind. It is for tests that gossip in their own process.
//
// memberlist does not end a probe when it is shut down. The probe waits for its answer for up to three probe intervals, which is longer than the check waits.
type AfterProbes struct{ *testing.M }

// Run runs the tests, and then waits for the probes. One that takes over a minute is left for the check to find.
func (a AfterProbes) Run() int {
	code := a.M.Run()
	for end := time.Now().Add(time.Minute); probing() && time.Now().Before(end); {
		time.Sleep(50 * time.Millisecond)
	}
	return code
}

// probing reports whether a goroutine is in a probe of memberlist.
func probing() bool {
	var stacks strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1) // a Builder has no errors
	return strings.Contains(stacks.String(), "memberlist.(*Memberlist).probeNode")
}
