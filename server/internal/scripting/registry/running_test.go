package registry

import (
	"testing"
	"testing/synctest"

	"github.com/ringcache/ringcache/server/internal/scripting/engine"
)

// No script starves, whichever client or node it comes from.
func TestPermitsAreFIFO(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reg, served, cancelled := New(Options{}), make(chan int), make(chan struct{})
		for range MaxLongScripts {
			reg.WaitPermit(nil)
		}
		if close(cancelled); reg.WaitPermit(cancelled) {
			t.Fatal("got a permit too many")
		}
		for i := range 8 {
			go func() {
				reg.WaitPermit(nil)
				served <- i
			}()
			synctest.Wait()
		}
		for want := range 8 {
			reg.ReleasePermit()
			if got := <-served; got != want {
				t.Errorf("script %d got permit %d", got, want)
			}
		}
	})
}

func TestKillPrefersRunningScript(t *testing.T) {
	reg := New(Options{})
	defer reg.Close()
	waiting, running := reg.Begin(false, nil), reg.Begin(false, nil)
	running.Resume(nil)
	first := new(engine.Stopper)
	waiting.Attempt(first)
	waiting.Attempt(new(engine.Stopper))
	waiting.Resume(first) // the first attempt's goroutine has started late
	if err := reg.KillLocal(KindScript); err != nil || waiting.Killed() != nil || running.Killed() == nil {
		t.Errorf("%v; the waiting script: %v; the running one: %v", err, waiting.Killed(), running.Killed())
	}
}
