package boot

import (
	"net/http"

	"github.com/ringcache/ringcache/server/internal/observe/dashboard"
	"github.com/ringcache/ringcache/server/internal/observe/httpd"
)

// newDashboard returns the handler for all HTTP paths except /metrics, /healthz and /readyz.
func newDashboard(w runningNode, hosts httpd.Hosts, guesses *httpd.LoginLimiter) http.Handler {
	p := dashboard.New(dashboard.Options{
		Node: w.server.Node(), Access: w.users, Views: w.topics, Hosts: hosts, Limiter: guesses, Log: w.log,
		ClientAddrs: func(r *http.Request) []string { return addrsOpenTo(w.settings.Load(), r) },
	})
	w.users.Watch(p.UsersChanged)
	return p
}
