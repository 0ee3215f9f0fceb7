// Package dashboard serves the page on which people watch and steer the whole cluster.
//
// The page is the files in static/: HTML, CSS and JavaScript modules that are embedded as they are. Its scripts ask for JSON below api/.
//
//   - guard.go keeps other websites out.
//   - logins.go knows who has given the password.
//   - shows.go answers what the page shows, and shared.go lets all open pages share these answers.
//   - actions.go starts what people ask for.
//   - views.go has the views of slots and hot keys.
//
// Nothing here runs while no page is open.
package dashboard

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/internal/seldom"
	"github.com/ringcache/ringcache/server/internal/observe/httpd"
)

// maxBody bounds the body of a request, in bytes. The longest thing in it is a password.
const maxBody = 64 << 10

// Node is what the page needs of the node that serves it. The methods are those of admin.Node.
type Node interface {
	PasswordSet() bool
	CheckPassword(user, password string) bool
	StatusJSON() []byte
	RebalanceStatus() []byte
	Rebalance(dryRun bool, rate int64) ([]byte, error)
	CancelRebalance() error
	Failover(id string) (handed, stuck int, err error)
	Drain(id string, on bool) (handed, stuck int, err error)
}

// Views is what the page needs of a [rpc.Registry].
type Views interface {
	Self() rpc.Member
	Members() []rpc.Member
	View(ctx context.Context, name string, query []byte) ([]byte, error)
}

// Options say what a page shows, and to whom.
type Options struct {
	Node    Node
	Views   Views
	Hosts   httpd.Hosts
	Guesses *httpd.Guesses // the same as /metrics has
	Log     *slog.Logger
}

// Page is an http.Handler. Any goroutine may use it.
type Page struct {
	opt     Options
	mux     *http.ServeMux
	logins  logins
	answers shared
	acting  chan struct{} // holds one value for each action that runs
	denied  seldom.Line
}

// New makes a Page. Call [Page.EndSessions] whenever the password has changed.
func New(opt Options) *Page {
	p := &Page{opt: opt, mux: http.NewServeMux(), acting: make(chan struct{}, maxActions)}
	for name, file := range staticFiles() {
		p.mux.Handle("GET /"+name, file)
	}
	p.mux.Handle("POST /api/login", fromPage(p.login))
	p.mux.Handle("POST /api/logout", fromPage(p.logout))
	p.mux.Handle("GET /api/{name}", fromPage(p.loggedIn(p.show)))
	p.mux.Handle("POST /api/{name}", fromPage(p.loggedIn(p.act)))
	return p
}

// ServeHTTP answers a request of a browser.
func (p *Page) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	protect(w.Header())
	if !p.opt.Hosts.Allow(r.Host) {
		http.Error(w, "The page is not served under this host name. Open it by the node's IP address, or add the name to --http-hosts.", http.StatusMisdirectedRequest)
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxBody)
	p.mux.ServeHTTP(w, r)
}

// endpoint answers a request below api/ with JSON.
type endpoint func(w http.ResponseWriter, r *http.Request) ([]byte, error)

// refusal is an error with its HTTP status.
type refusal struct {
	status int
	text   string
}

// Error is the text for the person at the page.
func (r *refusal) Error() string { return r.text }

func refuse(status int, format string, args ...any) error {
	return &refusal{status, fmt.Sprintf(format, args...)}
}

// reply sends what an endpoint has returned.
func reply(w http.ResponseWriter, body []byte, err error) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	if err != nil {
		status := http.StatusServiceUnavailable
		if r, ok := errors.AsType[*refusal](err); ok {
			status = r.status
		}
		w.WriteHeader(status)
		body, _ = json.Marshal(map[string]string{"error": err.Error()}) // strings always marshal
	}
	_, _ = w.Write(body) // the browser may have gone
}

// readBody reads the JSON object of a request.
func readBody(r *http.Request, into any) error {
	body, err := io.ReadAll(r.Body)
	if err == nil {
		err = json.Unmarshal(body, into)
	}
	if err != nil {
		return refuse(http.StatusBadRequest, "the request is not understood: %v", err)
	}
	return nil
}
