package httpd

import (
	"context"
	"fmt"
	"net/http"
	"strings"
)

// Readiness says why a node is not ready. An empty list means that it is.
type Readiness interface {
	Node() []string                       // why this node cannot serve clients
	Cluster(ctx context.Context) []string // why a rolling restart must not stop the next node yet
	Startup(ctx context.Context) []string // like Cluster, but without nodes that stay down
}

// Routes is the root handler of the HTTP port.
type Routes struct {
	Metrics   http.Handler
	Dashboard http.Handler // gets all other paths and does its own access control
	Ready     Readiness
	Access    Access
	Hosts     Hosts
	Limiter   *LoginLimiter // rate-limits wrong passwords; shared with the dashboard
}

// ServeHTTP routes a request by its path.
func (rt *Routes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var serve http.HandlerFunc
	switch r.URL.Path {
	case "/metrics":
		serve = rt.metrics
	case "/healthz":
		serve = healthz
	case "/ready":
		serve = func(w http.ResponseWriter, _ *http.Request) { writeReadiness(w, rt.Ready.Node()) }
	case "/readyz":
		serve = rt.readyz
	default:
		rt.Dashboard.ServeHTTP(w, r)
		return
	}
	h := w.Header()
	h.Set("Content-Type", "text/plain; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		h.Set("Allow", "GET, HEAD")
		http.Error(w, "use GET", http.StatusMethodNotAllowed)
		return
	}
	serve(w, r)
}

// IsProbe reports whether path is a health probe, which needs no credentials.
func IsProbe(path string) bool { return path == "/healthz" || path == "/ready" || path == "/readyz" }

// healthz always succeeds. A failed liveness probe restarts the node, which loses its keys and fixes nothing.
func healthz(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") }

func (rt *Routes) readyz(w http.ResponseWriter, r *http.Request) {
	var reasons []string
	switch r.URL.Query().Get("scope") {
	case "", "cluster":
		reasons = rt.Ready.Cluster(r.Context())
	case "startup":
		reasons = rt.Ready.Startup(r.Context())
	case "node":
		reasons = rt.Ready.Node()
	default:
		http.Error(w, "scope must be cluster, startup or node", http.StatusBadRequest)
		return
	}
	writeReadiness(w, reasons)
}

func writeReadiness(w http.ResponseWriter, reasons []string) {
	if len(reasons) > 0 {
		http.Error(w, "not ready\n"+strings.Join(reasons, "\n"), http.StatusServiceUnavailable)
		return
	}
	fmt.Fprintln(w, "ready")
}

func (rt *Routes) metrics(w http.ResponseWriter, r *http.Request) {
	if fromBrowser(r) && !rt.Hosts.Allow(r.Host) {
		http.Error(w, "host name not allowed: add it to --http-hosts", http.StatusForbidden)
		return
	}
	id := ConnIdentity(rt.Access, r)
	if id.ByCertificate && rt.Access.OpenTo("info") { // the certificate's user may have fewer rights
		id = Anonymous()
	}
	ok, wait := rt.Access.Valid(id), 0
	if user, password, given := credentials(r); given && (!ok || rt.Access.HasUsers()) {
		ok, wait = rt.Limiter.Try(w, r, func() (correct bool) {
			id, correct = rt.Access.Login(user, password, r.RemoteAddr)
			return correct
		})
	}
	switch {
	case wait > 0:
		http.Error(w, "too many wrong passwords from this address: try again later", http.StatusTooManyRequests)
	case !ok && !rt.Access.Known():
		http.Error(w, ErrUsersUnknown.Error(), http.StatusServiceUnavailable)
	case !ok:
		w.Header().Set("WWW-Authenticate", `Basic realm="ringcache", charset="UTF-8"`)
		http.Error(w, "authentication required: use basic authentication, or send the default user's password as a bearer token", http.StatusUnauthorized)
	default:
		if err := rt.Access.Authorize(id.User, r.RemoteAddr, "info"); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		rt.Metrics.ServeHTTP(w, r)
	}
}
