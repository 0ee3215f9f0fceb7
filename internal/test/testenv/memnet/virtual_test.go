package memnet

import (
	"sync"
	"testing"
	"time"
)

// TestDueTimersTakeNoTime crashes the race detector if the bubble runs on several threads.
func TestDueTimersTakeNoTime(t *testing.T) {
	Test(t, func(t *testing.T, _ *Network) {
		began := time.Now()
		var wg sync.WaitGroup
		for range 8 {
			wg.Go(func() {
				for range 50_000 {
					<-time.After(0)
				}
			})
		}
		wg.Wait()
		if took := time.Since(began); took != 0 {
			t.Errorf("the timers took %v", took)
		}
	})
}
