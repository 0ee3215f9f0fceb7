package httpd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
)

func TestGuessersAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g Guesses
		checked := 0
		for i := range 2 * maxGuessers {
			r := &http.Request{RemoteAddr: fmt.Sprintf("10.0.%d.%d:1", i>>8, i&255)}
			g.Try(httptest.NewRecorder(), r, func() bool { checked++; return false })
		}
		if checked != maxGuessers+freeAttempts || len(g.mu.paidAt) != maxGuessers+1 {
			t.Errorf("%d passwords were checked, and %d addresses are remembered", checked, len(g.mu.paidAt))
		}
	})
}
