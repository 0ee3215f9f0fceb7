package testenv

import (
	"runtime/pprof"
	"strings"
	"testing"
	"time"

	"go.uber.org/goleak"
)

// RunAndCheckLeaks is the body of a TestMain: it runs the tests, and fails if they leave a goroutine behind.
func RunAndCheckLeaks(m *testing.M, options ...goleak.Option) {
	goleak.VerifyTestMain(awaitingProbes{m}, options...)
}

// awaitingProbes runs tests, and then waits for the gossip probes of their nodes. memberlist does not end a probe at
// shutdown, but only at its timeout, which is longer than goleak waits.
type awaitingProbes struct{ m *testing.M }

func (a awaitingProbes) Run() int {
	code := a.m.Run()
	for deadline := time.Now().Add(time.Minute); code == 0 && probing() && time.Now().Before(deadline); {
		<-time.After(10 * time.Millisecond)
	}
	return code
}

func probing() bool {
	var stacks strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1) // a Builder does not fail
	return strings.Contains(stacks.String(), "memberlist.(*Memberlist).probeNode")
}
