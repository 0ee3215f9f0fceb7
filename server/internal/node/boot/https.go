package boot

import (
	"log/slog"
	"net"
	"net/http"
	"slices"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/tlsconf"
	"github.com/ringcache/ringcache/internal/tlsconn"
	"github.com/ringcache/ringcache/server/internal/observe/httpd"
)

// httpsListener adds TLS to the connections that it accepts while http-tls is set.
type httpsListener struct {
	net.Listener
	settings   *config.Store
	certs      *tlsconf.Source
	handshakes *tlsconn.Acceptor
}

// newHTTPSAcceptor returns the limits for all HTTP listeners. It needs no Close: the HTTP server closes its sockets.
func newHTTPSAcceptor(log *slog.Logger) *tlsconn.Acceptor {
	return tlsconn.NewAcceptor(tlsconn.AcceptorOptions{
		MaxPending: func() int { return httpd.MaxConns }, Logger: log,
		NotTLSReply: "HTTP/1.0 400 Bad Request\r\n\r\nthis port requires TLS: use https\n",
	})
}

func (l httpsListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil || l.settings.Load().HTTPTLS != config.Yes {
		return nc, err
	}
	return l.handshakes.ForHTTP(nc, l.certs.HTTP()), nil
}

// requireTLS enforces http-tls and tls-auth-clients for each request, because a connection may be older than these
// settings, and because health probes have no certificate. It also applies tls-auth-clients-user.
func requireTLS(settings *config.Store, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		refuse := func(why string) {
			w.Header().Set("Connection", "close")
			http.Error(w, why, http.StatusForbidden)
		}
		switch c := settings.Load(); {
		case c.HTTPTLS != config.Yes, httpd.IsProbe(r.URL.Path):
			next.ServeHTTP(w, r)
		case r.TLS == nil:
			refuse("this port now requires TLS: use https")
		case c.RequiresClientCert() && !hasCertificate(r):
			refuse("a client certificate is required: present one, or set tls-auth-clients to optional")
		case c.LoginByCertificate() && hasCertificate(r) && !proxied(r):
			next.ServeHTTP(w, httpd.WithCertificateUser(r, r.TLS.VerifiedChains[0][0].Subject.CommonName))
		default:
			next.ServeHTTP(w, r)
		}
	})
}

func hasCertificate(r *http.Request) bool { return r.TLS != nil && len(r.TLS.VerifiedChains) > 0 }

var proxyHeaders = []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip"}

// proxied reports whether r shows signs of a reverse proxy, whose certificate must not log in its visitors. By default
// nginx adds no header, but uses HTTP/1.0. No browser does that, though a script that reads the metrics may.
func proxied(r *http.Request) bool {
	hasHeader := slices.ContainsFunc(proxyHeaders, func(name string) bool { return r.Header[name] != nil })
	return hasHeader || !r.ProtoAtLeast(1, 1) && r.URL.Path != "/metrics"
}

// addrsOpenTo returns the client addresses that the sender of r could use, so that HTTP does not bypass mutual TLS.
func addrsOpenTo(c *config.Config, r *http.Request) []string {
	certified := hasCertificate(r) && (!c.LoginByCertificate() || !proxied(r))
	if c.TLSOnly() && (!c.RequiresClientCert() || certified) {
		return c.ForTLS().ListenAddrs()
	}
	return c.ListenAddrs()
}
