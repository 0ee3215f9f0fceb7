package httpd

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestMain(m *testing.M) { testenv.RunAndCheckLeaks(m) }

// password is the Access of a node with one user. "" is no password.
type password string

func (password) Known() bool                              { return true }
func (password) HasUsers() bool                           { return false }
func (p password) OpenTo(...string) bool                  { return p == "" }
func (p password) Valid(Identity) bool                    { return p == "" }
func (password) Authorize(_, _ string, _ ...string) error { return nil }
func (p password) Login(user, given, _ string) (Identity, bool) {
	return Identity{User: user}, user == "default" && given == string(p)
}

// underReplicated is a node that serves, in a cluster that is not ready.
type underReplicated struct{}

func (underReplicated) Node() []string                   { return nil }
func (underReplicated) Cluster(context.Context) []string { return []string{"one", "two"} }
func (underReplicated) Startup(context.Context) []string { return []string{"two"} }

func routes(p password) *Routes {
	says := func(text string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, text) }
	}
	return &Routes{Metrics: says("figures"), Dashboard: says("page"), Ready: underReplicated{}, Access: p, Limiter: new(LoginLimiter), Hosts: ParseHosts("Cache.example, b.example:8000")}
}

func TestRoutes(t *testing.T) {
	const browser = "User-Agent: Mozilla/5.0"
	for _, c := range []struct {
		password              password
		request, host, header string
		status                int
		body                  string
	}{
		{"", "GET /", "any.example", "", 200, "page"},
		{"pw", "POST /metrics/x", "any.example", "", 200, "page"},
		{"pw", "GET /healthz", "any.example", "", 200, "ok\n"},
		{"pw", "HEAD /healthz", "any.example", "", 200, ""},
		{"pw", "GET /readyz", "any.example", "", 503, "not ready\none\ntwo\n"},
		{"pw", "GET /ready", "any.example", "", 200, "ready\n"},
		{"pw", "GET /readyz?scope=node", "any.example", "", 200, "ready\n"},
		{"pw", "GET /readyz?scope=startup", "any.example", "", 503, "not ready\ntwo\n"},
		{"", "GET /readyz?scope=nod", "any.example", "", 400, ""},
		{"", "POST /metrics", "localhost", "", 405, ""},

		{"", "GET /metrics", "any.example:8000", "User-Agent: Prometheus/2.42.0", 200, "figures"},
		{"", "GET /metrics", "any.example:8000", browser, 403, ""},
		{"", "GET /metrics", "any.example:8000", "Accept-Language: ", 403, ""},
		{"", "GET /metrics", "localhost.any.example", browser, 403, ""},
		{"", "GET /metrics", "127.0.0.1.any.example", browser, 403, ""},
		{"", "GET /metrics", "a.cache.example", browser, 403, ""},
		{"", "GET /metrics", "localhost:8000", browser, 200, "figures"},
		{"", "GET /metrics", "[::1]:8000", browser, 200, "figures"},
		{"", "GET /metrics", "[::1]", browser, 200, "figures"},
		{"", "GET /metrics", "CACHE.example.:1", browser, 200, "figures"},
		{"", "GET /metrics", "b.example", browser, 200, "figures"},

		{"pw", "GET /metrics", "localhost", "", 401, ""},
		// another website must not get the browser to ask for the password
		{"pw", "GET /metrics", "any.example", browser, 403, ""},
		{"pw", "GET /metrics", "any.example", "Authorization: bearer pw", 200, "figures"},
		{"pw", "GET /metrics", "any.example", "Authorization: Bearer pw2", 401, ""},
		{"pw", "GET /metrics", "any.example", "Authorization: Bearer", 401, ""},
		{"pw", "GET /metrics", "any.example", "Authorization: Other pw", 401, ""},
		{"pw", "GET /metrics", "any.example", "Authorization: Basic ZGVmYXVsdDpwdw==", 200, "figures"}, // default:pw
		{"pw", "GET /metrics", "any.example", "Authorization: Basic OnB3", 200, "figures"},             // :pw
		{"pw", "GET /metrics", "any.example", "Authorization: Basic Ym9iOnB3", 401, ""},                // bob:pw
	} {
		method, target, _ := strings.Cut(c.request, " ")
		r, w := httptest.NewRequest(method, target, nil), httptest.NewRecorder()
		r.Host = c.host
		if name, value, ok := strings.Cut(c.header, ": "); ok {
			r.Header.Set(name, value)
		}
		routes(c.password).ServeHTTP(w, r)
		if body := w.Body.String(); w.Code != c.status || c.body != "" && body != c.body || c.status != 200 && strings.Contains(body, "figures") {
			t.Errorf("%+v: got %d %q", c, w.Code, body)
		}
	}
}

// A browser gets the metrics only with the password and an allowed host name.
func FuzzMetricsAccess(f *testing.F) {
	f.Add("localhost:80", "Bearer pw")
	f.Add("[::1]", "Basic OnB3")
	f.Add("cache.example.other.example", "Bearer pw")
	f.Fuzz(func(t *testing.T, host, authorization string) {
		r, w := httptest.NewRequest(http.MethodGet, "/metrics", nil), httptest.NewRecorder()
		r.Host, r.Header = host, http.Header{"Authorization": {authorization}, "Accept-Language": {"en"}}
		if routes("pw").ServeHTTP(w, r); w.Code != http.StatusOK {
			return
		}
		if _, given, _ := r.BasicAuth(); given != "pw" && !strings.HasSuffix(authorization, " pw") {
			t.Errorf("%q logs in", authorization)
		}
		name := hostName(host)
		if _, err := netip.ParseAddr(name); err != nil && name != "localhost" && name != "cache.example" && name != "b.example" {
			t.Errorf("%q is allowed", host)
		}
	})
}

// serve starts a server, and returns it and a function that connects to it.
func serve(t *testing.T, h http.Handler) (*Server, func() net.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := New(h, slog.New(slog.DiscardHandler))
	s.Serve(l)
	t.Cleanup(s.Close)
	return s, func() net.Conn {
		c, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		c.SetDeadline(time.Now().Add(time.Minute))
		t.Cleanup(func() { c.Close() })
		return c
	}
}

// ask sends a request with a further header, and returns the status.
func ask(t *testing.T, c net.Conn, header string) int {
	t.Helper()
	fmt.Fprintf(c, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n%s\r\n\r\n", header)
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	return resp.StatusCode
}

func TestIdlestConnectionIsEvicted(t *testing.T) {
	s, dial := serve(t, routes(""))
	busy, first := dial(), dial()
	for range 3 * MaxConns {
		if ask(t, dial(), "A: b") != http.StatusOK || ask(t, busy, "A: b") != http.StatusOK {
			t.Fatal("a request has failed")
		}
	}
	if _, err := first.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the quietest connection is not closed: %v", err)
	}
	s.conns.Lock()
	defer s.conns.Unlock()
	if n := len(s.conns.since); n > MaxConns {
		t.Errorf("%d connections", n)
	}
}

func TestLongHeader(t *testing.T) {
	_, dial := serve(t, routes(""))
	if status := ask(t, dial(), "A: "+strings.Repeat("b", maxHeaderBytes+8<<10)); status != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("status %d", status)
	}
}

func TestCloseEndsRequests(t *testing.T) {
	began, ended := make(chan struct{}), make(chan struct{})
	s, dial := serve(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		close(began)
		<-r.Context().Done()
		close(ended)
	}))
	fmt.Fprint(dial(), "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
	<-began
	s.Close()
	<-ended
}
