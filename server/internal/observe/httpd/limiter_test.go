package httpd

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
)

func TestTrackedAddrsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g LoginLimiter
		checked := 0
		for i := range 2 * maxTrackedAddrs {
			r := &http.Request{RemoteAddr: fmt.Sprintf("10.0.%d.%d:1", i>>8, i&255)}
			g.Try(httptest.NewRecorder(), r, func() bool { checked++; return false })
		}
		if checked != maxTrackedAddrs+freeAttempts || len(g.mu.penaltyEnd) != maxTrackedAddrs+1 {
			t.Errorf("%d passwords were checked, and %d addresses are remembered", checked, len(g.mu.penaltyEnd))
		}
	})
}
