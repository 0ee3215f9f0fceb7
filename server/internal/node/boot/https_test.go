package boot

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/ringcache/ringcache/internal/config"
)

// A plain HTTP connection loses its access when CONFIG SET turns on mutual TLS.
func TestHTTPFollowsTLSSettings(t *testing.T) {
	settings := config.NewStore(config.Default())
	h, r := requireTLS(settings, http.NotFoundHandler()), httptest.NewRequest(http.MethodGet, "/", nil)
	check := func(status, addrs int, set ...[2]string) {
		t.Helper()
		if err := settings.Set(set); err != nil {
			t.Fatal(err)
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if got := addrsOpenTo(settings.Load(), r); w.Code != status || len(got) != addrs {
			t.Errorf("after %v: status %d, addresses %v", set, w.Code, got)
		}
	}
	check(http.StatusNotFound, 1, [2]string{"tls-port", "7400"})
	check(http.StatusNotFound, 0, [2]string{"port", "0"})
	check(http.StatusForbidden, 0, [2]string{"http-tls", "yes"})
	r.TLS = &tls.ConnectionState{VerifiedChains: make([][]*x509.Certificate, 1)}
	check(http.StatusNotFound, 1)
	r.ProtoMinor = 0 // as from nginx
	check(http.StatusNotFound, 0, [2]string{"tls-auth-clients-user", "CN"})
}
