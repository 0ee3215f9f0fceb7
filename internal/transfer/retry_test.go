package transfer

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressRestartsRetryTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for progressed, want := range map[bool]int{false: 2, true: maxOutages + 1} {
			attempts := 0
			err := retryLong(t.Context(), func() (bool, error) {
				attempts++
				<-time.After(2 * RetryTimeout)
				return progressed, io.EOF
			})
			if err == nil || attempts != want {
				t.Errorf("progressed %v: %d attempts, want %d; %v", progressed, attempts, want, err)
			}
		}
	})
}
