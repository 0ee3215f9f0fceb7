package router

import (
	"testing"
	"time"
)

// TestMultiPopManyKeys checks that wake-ups take linear time in total. Rescanning the keys for each would take minutes.
func TestChoiceAmongManyKeys(t *testing.T) {
	const keys = 1 << 20
	c := &choice{s: new(spread), keys: make([]chosenKey, keys)}
	began := time.Now()
	for tag := range uint32(keys) {
		if c.offered(tag, false); time.Since(began) > time.Minute {
			t.Fatalf("%d wake-ups took a minute", tag)
		}
	}
	if !c.looked {
		t.Error("allChecked is not set")
	}
}
