// Package dashboard serves the web UI for monitoring and administering the cluster.
//
// The UI is plain HTML, CSS and JavaScript, embedded from static/, and polls a JSON API under api/. The API accepts
// only same-origin requests, and authorizes each as a command of its user. Responses are cached, so more browsers do
// not mean more cluster load. Nothing runs while no browser is connected.
package dashboard

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"

	"github.com/ringcache/ringcache/internal/loglimit"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/server/internal/observe/audit"
	"github.com/ringcache/ringcache/server/internal/observe/httpd"
)

// maxBody bounds the body of a request, in bytes. The longest thing in it is a password.
const maxBody = 64 << 10

// Node is the subset of admin.Node that the dashboard uses.
type Node interface {
	StatusJSON() []byte
	RebalanceStatus() []byte
	Rebalance(dryRun bool, rate int64) ([]byte, error)
	CancelRebalance() error
	Failover(id string) (handed, stuck int, err error)
	Drain(id string, on bool) (handed, stuck int, err error)
	Remove(id string) error
}

// Views is the subset of [rpc.Registry] that the dashboard uses.
type Views interface {
	Self() rpc.Member
	Members() []rpc.Member
	View(ctx context.Context, name string, query []byte) ([]byte, error)
}

// Options configures a [Handler].
type Options struct {
	Node    Node
	Views   Views
	Access  httpd.Access
	Hosts   httpd.Hosts
	Limiter *httpd.LoginLimiter // rate-limits wrong passwords; shared with /metrics
	Log     *slog.Logger
	// ClientAddrs lists the host:port addresses at which the node would accept the sender of r as a Redis client.
	ClientAddrs func(r *http.Request) []string
	// AwaitUsers briefly waits until the node's users are known to be up to date, and reports whether they are.
	AwaitUsers func(context.Context) bool
}

// Handler serves the dashboard. It is safe for concurrent use.
type Handler struct {
	opt       Options
	mux       *http.ServeMux
	sessions  sessionStore
	cache     responseCache
	actionSem chan struct{} // limits concurrent actions
	audit     audit.Log
	denied    loglimit.Limiter
}

// New returns a Handler. Call [Handler.UsersChanged] after each change of the users.
func New(opt Options) *Handler {
	p := &Handler{opt: opt, mux: http.NewServeMux(), actionSem: make(chan struct{}, maxActions)}
	for name, file := range staticFiles() {
		p.mux.Handle("GET /"+name, file)
	}
	p.mux.Handle("POST /api/login", requireSameOrigin(p.login))
	p.mux.Handle("POST /api/logout", requireSameOrigin(p.logout))
	p.mux.Handle("GET /api/{name}", requireSameOrigin(p.requireUser(viewCommands, p.handleView)))
	p.mux.Handle("POST /api/{name}", requireSameOrigin(p.requireUser(actionCommands, p.handleAction)))
	return p
}

// ServeHTTP implements http.Handler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	setSecurityHeaders(w.Header())
	if !h.opt.Hosts.Allow(r.Host) {
		http.Error(w, "The dashboard is not served under this host name. Open it by the node's IP address, or add the name to --http-hosts.", http.StatusMisdirectedRequest)
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxBody)
	h.mux.ServeHTTP(w, r)
}

// endpoint handles an API request and returns the JSON response.
type endpoint func(w http.ResponseWriter, r *http.Request) ([]byte, error)

type statusError struct {
	status int
	text   string
}

func (r *statusError) Error() string { return r.text }

func httpErrorf(status int, format string, args ...any) error {
	return &statusError{status, fmt.Sprintf(format, args...)}
}

// reply writes an endpoint's result or error as JSON.
func reply(w http.ResponseWriter, body []byte, err error) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	if err != nil {
		status := http.StatusServiceUnavailable
		if r, ok := errors.AsType[*statusError](err); ok {
			status = r.status
		}
		w.WriteHeader(status)
		body, _ = json.Marshal(map[string]string{"error": err.Error()})
	}
	_, _ = w.Write(body) // the browser may have gone
}

func readBody(r *http.Request, into any) error {
	body, err := io.ReadAll(r.Body)
	if err == nil {
		err = json.Unmarshal(body, into)
	}
	if err != nil {
		return httpErrorf(http.StatusBadRequest, "invalid request body: %v", err)
	}
	return nil
}
