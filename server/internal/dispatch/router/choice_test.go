package router

import (
	"testing"
	"time"
)

// TestChoiceAmongManyKeys: each lookout says that its key has nothing. If each word had the choice go through the keys before, that would keep the event loop for minutes.
func TestChoiceAmongManyKeys(t *testing.T) {
	const keys = 1 << 20
	c := &choice{s: new(spread), keys: make([]chosenKey, keys)}
	began := time.Now()
	for tag := range uint32(keys) {
		if c.offered(tag, false); time.Since(began) > time.Minute {
			t.Fatalf("the words of %d lookouts have taken a minute", tag)
		}
	}
	if !c.looked {
		t.Error("not all keys count as looked at")
	}
}
