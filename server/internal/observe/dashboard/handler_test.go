package dashboard

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/server/internal/observe/httpd"
)

// fake implements Node, Views and httpd.Access, and records the calls it gets.
type fake struct {
	password  string
	stale     bool          // the node has no lease
	forbidden string        // prefix of the commands that nobody may run
	err       error         // returned by every action and view
	hangs     chan struct{} // actions and views wait for it to be closed, unless it is nil

	mu    sync.Mutex
	calls []string
}

func (f *fake) record(format string, args ...any) error {
	f.mu.Lock()
	f.calls = append(f.calls, fmt.Sprintf(format, args...))
	f.mu.Unlock()
	if f.hangs != nil {
		<-f.hangs
	}
	return f.err
}

func (f *fake) asked() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.calls)
}

func (f *fake) Login(user, password, _ string) (httpd.Identity, bool) {
	return httpd.Identity{User: user, PasswordHash: password}, password == f.password
}

func (f *fake) Authorize(_, _ string, args ...string) error {
	if f.forbidden != "" && strings.HasPrefix(strings.Join(args, " "), f.forbidden) {
		return errors.New("no permissions")
	}
	return nil
}

func (f *fake) Known() bool                          { return true }
func (f *fake) HasUsers() bool                       { return false }
func (f *fake) OpenTo(...string) bool                { return f.password == "" }
func (f *fake) Valid(id httpd.Identity) bool         { return id.PasswordHash == f.password }
func (f *fake) StatusJSON() []byte                   { return []byte(`{"epoch":7}`) }
func (f *fake) RebalanceStatus() []byte              { return []byte(`{}`) }
func (f *fake) CancelRebalance() error               { return f.record("cancel") }
func (f *fake) Failover(id string) (int, int, error) { return 5, 1, f.record("failover %s", id) }
func (f *fake) Remove(id string) error               { return f.record("remove %s", id) }
func (f *fake) Self() rpc.Member                     { return rpc.Member{ID: "a1", Addr: "10.0.0.1:7000"} }
func (f *fake) Members() []rpc.Member                { return []rpc.Member{f.Self()} }

func (f *fake) Drain(id string, on bool) (int, int, error) {
	return 5, 0, f.record("drain %s %v", id, on)
}

func (f *fake) Rebalance(dryRun bool, rate int64) ([]byte, error) {
	return []byte(`{}`), f.record("rebalance %v %d", dryRun, rate)
}

func (f *fake) View(ctx context.Context, name string, query []byte) ([]byte, error) {
	err := f.record("%s %s", name, query)
	return []byte(`{}`), errors.Join(err, ctx.Err())
}

func newTestHandler(f *fake) *Handler {
	return New(Options{
		AwaitUsers: func(context.Context) bool { return !f.stale },
		Node:       f, Views: f, Access: f, Hosts: httpd.ParseHosts("Cache.example:8000"), Limiter: new(httpd.LoginLimiter), Log: slog.New(slog.DiscardHandler),
	})
}

// request builds a request like those of the dashboard's scripts: a POST if it has a body, else a GET.
func request(path, body string) *http.Request {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	r := httptest.NewRequest(method, "http://127.0.0.1:8000"+path, strings.NewReader(body))
	r.Header.Set(csrfHeader, "none")
	return r
}

func serve(p *Handler, r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	p.ServeHTTP(w, r)
	return w
}

func TestHosts(t *testing.T) {
	p := newTestHandler(&fake{})
	for want, hosts := range map[int][]string{
		http.StatusOK: {"127.0.0.1:8000", "10.1.2.3", "[::1]:8000", "[::1]", "localhost:1", "LOCALHOST.", "cache.example:443", "cache.example."},
		http.StatusMisdirectedRequest: {
			"", ":80", ".", "other.example", "localhost.other.example", "127.0.0.1.other.example:80", "a.cache.example", "cache.example.other", "[",
		},
	} {
		for _, host := range hosts {
			for _, path := range []string{"/", "/main.js", "/api/status"} {
				r := request(path, "")
				r.Host = host
				if got := serve(p, r); got.Code != want || got.Header().Get("Content-Security-Policy") != contentSecurityPolicy {
					t.Errorf("%s at %q: status %d, want %d; headers %v", path, host, got.Code, want, got.Header())
				}
			}
		}
	}
}

func TestOtherOrigins(t *testing.T) {
	for _, c := range []struct {
		header, value string
		want          int
	}{
		{"Origin", "http://127.0.0.1:8000", http.StatusOK},
		{"Origin", "https://127.0.0.1:8000", http.StatusOK},
		{"Sec-Fetch-Site", "same-origin", http.StatusOK},
		{"Origin", "http://127.0.0.1:8001", http.StatusForbidden},
		{"Origin", "http://127.0.0.1:80001", http.StatusForbidden},
		{"Origin", "http://cache.example", http.StatusForbidden},
		{"Origin", "null", http.StatusForbidden},
		{"Sec-Fetch-Site", "same-site", http.StatusForbidden},
		{"Sec-Fetch-Site", "cross-site", http.StatusForbidden},
		{csrfHeader, "", http.StatusForbidden},
	} {
		f := &fake{}
		for _, r := range []*http.Request{request("/api/slots", ""), request("/api/cancel", "{}"), request("/api/login", "{}"), request("/api/logout", "{}")} {
			r.Header.Set(c.header, c.value)
			if got := serve(newTestHandler(f), r).Code; got != c.want {
				t.Errorf("%s with %s: %s: status %d, want %d", r.URL.Path, c.header, c.value, got, c.want)
			}
		}
		if c.want != http.StatusOK && len(f.asked()) > 0 {
			t.Errorf("with %s: %s the node was asked %q", c.header, c.value, f.asked())
		}
	}
}

// Every referenced file is served and cacheable, and every embedded file is referenced.
func TestFiles(t *testing.T) {
	p, reference := newTestHandler(&fake{password: "secret"}), regexp.MustCompile(`(?:from "\./|src="|href=")([^"]+)"`)
	names := []string{""}
	for i := 0; i < len(names); i++ {
		r := request("/"+names[i], "")
		got := serve(p, r)
		if got.Code != http.StatusOK || got.Header().Get("Content-Type") == "" {
			t.Fatalf("/%s: status %d, headers %v", names[i], got.Code, got.Header())
		}
		r.Header.Set("If-None-Match", got.Header().Get("ETag"))
		if again := serve(p, r).Code; again != http.StatusNotModified {
			t.Errorf("/%s again: status %d", names[i], again)
		}
		for _, found := range reference.FindAllStringSubmatch(got.Body.String(), -1) {
			if !slices.Contains(names, found[1]) {
				names = append(names, found[1])
			}
		}
	}
	if len(names) != len(staticFiles()) {
		t.Errorf("of %d files, only these are used: %q", len(staticFiles()), names)
	}
}

func TestRequests(t *testing.T) {
	for _, c := range []struct {
		path, body string
		status     int
		call       string
	}{
		{"/api/history?span=3600", "", http.StatusOK, `resources {"span_s":3600}`},
		{"/api/history?span=3601", "", http.StatusBadRequest, ""},
		{"/api/logs?level=warn&node=10.0.0.1:7000", "", http.StatusOK, `logs {"level":"warn","limit":300,"node":"10.0.0.1:7000"}`},
		{"/api/logs?level=loud", "", http.StatusBadRequest, ""},
		{"/api/logs?level=warn&node=other", "", http.StatusBadRequest, ""},
		{"/api/cancel", "", http.StatusNotFound, ""}, // a GET changes nothing
		{"/api/plan", `{"rate":5}`, http.StatusOK, "rebalance true 0"},
		{"/api/rebalance", `{"rate":5}`, http.StatusOK, "rebalance false 5"},
		{"/api/rebalance", `{"rate":-1}`, http.StatusBadRequest, ""},
		{"/api/rebalance", `{"rate":1099511627777}`, http.StatusBadRequest, ""},
		{"/api/rebalance", `{`, http.StatusBadRequest, ""},
		{"/api/rebalance", "{}" + strings.Repeat(" ", maxBody), http.StatusBadRequest, ""},
		{"/api/cancel", `{}`, http.StatusOK, "cancel"},
		{"/api/failover", `{"node":"a1"}`, http.StatusOK, "failover a1"},
		{"/api/failover", `{}`, http.StatusBadRequest, ""},
		{"/api/drain", `{"node":"a1"}`, http.StatusOK, "drain a1 true"},
		{"/api/undrain", `{"node":"a1"}`, http.StatusOK, "drain a1 false"},
		{"/api/drain", `{"node":"a2"}`, http.StatusBadRequest, ""},
		{"/api/remove", `{"node":"a1"}`, http.StatusOK, "remove a1"},
		{"/api/remove", `{"node":"a2"}`, http.StatusBadRequest, ""},
		{"/api/bigkeys", `{}`, http.StatusOK, `bigkeys {"count":50,"start":true}`},
		{"/api/bigkeys?start=true", "", http.StatusOK, `bigkeys {"count":50}`},
		{"/api/key?key=a%ff&db=2", "", http.StatusOK, `key {"db":2,"hide_values":true,"key":"a\\xff"}`},
		{"/api/key?key=a&db=x", "", http.StatusBadRequest, ""},
		{"/api/key", "", http.StatusBadRequest, ""},
		{"/api/events", "", http.StatusOK, "events {}"},
		{"/api/commands", "", http.StatusOK, "commands {}"},
		{"/api/shutdown", `{}`, http.StatusNotFound, ""},
	} {
		f := &fake{}
		got := serve(newTestHandler(f), request(c.path, c.body))
		if call := strings.Join(f.asked(), "; "); got.Code != c.status || call != c.call || !json.Valid(got.Body.Bytes()) {
			t.Errorf("%s %.30s: status %d, %s, and the node was asked %q; want %d and %q", c.path, c.body, got.Code, got.Body, call, c.status, c.call)
		}
		if f = (&fake{password: "secret"}); serve(newTestHandler(f), request(c.path, c.body)).Code != http.StatusUnauthorized || len(f.asked()) > 0 {
			t.Errorf("%s is served without a login", c.path)
		}
		if f = (&fake{forbidden: "cluster"}); serve(newTestHandler(f), request(c.path, c.body)).Code < http.StatusForbidden || len(f.asked()) > 0 {
			t.Errorf("%s is served without the right", c.path)
		}
	}
}

// Without a password, values are shown only at addresses where the client port listens too.
func TestValuesNeedTheClientPort(t *testing.T) {
	for _, c := range []struct {
		clients, local string
		hidden         bool
	}{
		{"127.0.0.1:7000", "127.0.0.1", false},
		{"localhost:7000", "127.0.0.1", false},
		{":7000", "10.0.0.1", false},
		{"0.0.0.0:7000", "10.0.0.1", false},
		{"127.0.0.1:7000", "10.0.0.1", true},
		{"10.0.0.2:7000", "10.0.0.1", true},
		{"0.0.0.0:7000", "2001:db8::1", true},
		{"", "127.0.0.1", true}, // only a Unix socket
	} {
		for _, path := range []string{"/api/key?key=k&hide_values=false", "/api/slowlog"} {
			f := &fake{}
			p := newTestHandler(f)
			p.opt.ClientAddrs = func(*http.Request) []string { return strings.Fields(c.clients) }
			serve(p, request(path, "").WithContext(context.WithValue(t.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.ParseIP(c.local)})))
			if !strings.Contains(f.asked()[0], fmt.Sprint(`"hide_values":`, c.hidden)) {
				t.Errorf("%+v: the node was asked %q", c, f.asked())
			}
		}
	}
}

func TestCachedResponsesAreAuthorized(t *testing.T) {
	for path, command := range map[string]string{
		"status": "cluster status", "advice": "cluster view", "slowlog": "slowlog get", "clients": "client list", "key?key=k": "get k",
	} {
		f := &fake{}
		p := newTestHandler(f)
		before := serve(p, request("/api/"+path, "")).Code
		f.forbidden = command
		if after := serve(p, request("/api/"+path, "")).Code; before != http.StatusOK || after != http.StatusForbidden {
			t.Errorf("%s: status %d, and %d without the right to %s", path, before, after, command)
		}
	}
}

func TestOutdatedUsers(t *testing.T) {
	f := &fake{stale: true}
	p, requests := newTestHandler(f), []*http.Request{request("/api/key?key=k", "")}
	for action := range actionSubcommands {
		requests = append(requests, request("/api/"+action, `{"node":"a1"}`))
	}
	for _, r := range requests {
		if got := serve(p, r); got.Code != http.StatusServiceUnavailable || len(f.asked()) > 0 {
			t.Errorf("%s: status %d, calls %q", r.URL, got.Code, f.asked())
		}
	}
	if got := serve(p, request("/api/status", "")); got.Code != http.StatusOK {
		t.Errorf("the status is unavailable: %s", got.Body)
	}
}

func TestRefusedAction(t *testing.T) {
	got := serve(newTestHandler(&fake{err: errors.New("ERR none is under way")}), request("/api/cancel", "{}"))
	if got.Code != http.StatusConflict || got.Body.String() != `{"error":"none is under way"}` {
		t.Errorf("status %d, %s", got.Code, got.Body)
	}
}

func TestActionsAreLogged(t *testing.T) {
	for _, c := range []struct{ name, body, want string }{
		{"remove", `{"node":"a1"}`, "action=remove target=10.0.0.1:7000 origin=dashboard addr=192.0.2.1:1234 outcome=ok"},
		{"drain", `{"node":"a2"}`, "action=drain target=a2 origin=dashboard addr=192.0.2.1:1234 outcome=failed err="},
		{"bigkeys", `{}`, "action=bigkeys origin=dashboard"},
		{"plan", `{}`, ""},
		{"unknown", `{}`, ""},
	} {
		var log strings.Builder
		p := newTestHandler(&fake{})
		p.opt.Log = slog.New(slog.NewTextHandler(&log, nil))
		serve(p, request("/api/"+c.name, c.body))
		if !strings.Contains(log.String(), c.want) || strings.Count(log.String(), "\n") != min(len(c.want), 1) {
			t.Errorf("%s: the log has %q, want %q", c.name, &log, c.want)
		}
	}
}

func TestActionsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{hangs: make(chan struct{})}
		p := newTestHandler(f)
		for range maxActions {
			go serve(p, request("/api/plan", "{}"))
		}
		synctest.Wait()
		if got := serve(p, request("/api/plan", "{}")).Code; got != http.StatusTooManyRequests {
			t.Errorf("one more gets status %d", got)
		}
		close(f.hangs)
		synctest.Wait()
		if got := serve(p, request("/api/plan", "{}")).Code; got != http.StatusOK {
			t.Errorf("afterwards the status is %d", got)
		}
	})
}

// A hundred browsers poll twice a second, but the cluster is queried only every two seconds, even if that fails.
func TestClientsShareResponses(t *testing.T) {
	for _, refuses := range []error{nil, errors.New("trouble")} {
		synctest.Test(t, func(t *testing.T) {
			f := &fake{err: refuses}
			p := newTestHandler(f)
			for range 20 {
				for range 100 {
					go serve(p, request("/api/hotkeys", ""))
				}
				<-time.After(time.Second / 2)
				synctest.Wait()
			}
			if n := len(f.asked()); n != 5 {
				t.Errorf("the cluster was asked %d times", n)
			}
			<-time.After(time.Minute)
			if _, first := p.cache.findOrAdd("hotkeys" + `{"count":50}`); !first {
				t.Error("the answer is still kept")
			}
		})
	}
}

func TestResponseOutlivesFirstRequester(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{hangs: make(chan struct{})}
		p := newTestHandler(f)
		ctx, leave := context.WithCancel(t.Context())
		go serve(p, request("/api/advice", "").WithContext(ctx))
		synctest.Wait()
		second := make(chan int)
		go func() { second <- serve(p, request("/api/advice", "")).Code }()
		leave()
		if got := serve(p, request("/api/status", "")).Code; got != http.StatusOK {
			t.Errorf("while a view hangs, the status gets %d", got)
		}
		close(f.hangs)
		if got := <-second; got != http.StatusOK || len(f.asked()) != 1 {
			t.Errorf("status %d, after %q", got, f.asked())
		}
	})
}

func TestCacheIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s responseCache
		for i := range maxCacheEntries + 1 {
			if _, err := s.get(t.Context(), fmt.Sprint(i), time.Second, func() ([]byte, error) { return nil, nil }); (err != nil) != (i == maxCacheEntries) {
				t.Errorf("question %d: %v", i, err)
			}
		}
	})
}

// If the node has a password, no request reaches it without a session. No request causes a panic.
func FuzzRequest(f *testing.F) {
	f.Add("127.0.0.1:8000", "/api/logs", "level=warn&node=x", "", "", "ringcache-a1=x", "token")
	f.Add("[::1]", "/api/drain", "", `{"node":"a1"}`, "http://[::1]", "", "none")
	f.Add("cache.example", "/api/login", "", `{"password":"\ud800"}`, "null", ";;=", "none")
	f.Fuzz(func(t *testing.T, host, path, query, body, origin, cookie, token string) {
		for _, node := range []*fake{{}, {password: "secret"}} {
			r := request("/", body)
			r.Host, r.URL = host, &url.URL{Path: path, RawQuery: query}
			r.Header = http.Header{"Origin": {origin}, "Cookie": {cookie}, csrfHeader: {token}}
			got := serve(newTestHandler(node), r)
			if node.password != "" && (len(node.asked()) > 0 || strings.Contains(got.Body.String(), `"epoch":7`)) {
				t.Errorf("without a session: status %d, and the node was asked %q", got.Code, node.asked())
			}
		}
	})
}
