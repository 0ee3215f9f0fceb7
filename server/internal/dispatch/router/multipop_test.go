package router

import (
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// TestMultiPopManyKeys checks that wake-ups take linear time in total. Rescanning the keys for each would take minutes.
func TestMultiPopManyKeys(t *testing.T) {
	testenv.SkipUnderRace(t, "it runs on one goroutine")
	const keys = 1 << 20
	c := &multiPop{wait: new(multiWait), keys: make([]popKey, keys)}
	began := time.Now()
	for tag := range uint32(keys) {
		if c.wakeup(tag, false); time.Since(began) > time.Minute {
			t.Fatalf("%d wake-ups took a minute", tag)
		}
	}
	if !c.allChecked {
		t.Error("allChecked is not set")
	}
}
