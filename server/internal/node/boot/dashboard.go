package boot

import (
	"net/http"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/server/internal/observe/dashboard"
	"github.com/ringcache/ringcache/server/internal/observe/httpd"
)

// registerDashboardViews serves this node's slots and hot keys to all dashboards, even if it has no HTTP port.
func registerDashboardViews(w runningNode) { dashboard.OfferViews(w.topics, w.server.Node()) }

// newDashboard returns the handler for all HTTP paths except /metrics, /healthz and /readyz.
func newDashboard(w runningNode, hosts httpd.Hosts, guesses *httpd.Guesses) http.Handler {
	p := dashboard.New(dashboard.Options{Node: w.server.Node(), Views: w.topics, Hosts: hosts, Guesses: guesses, Log: w.log})
	w.settings.OnSet(func(old, now *config.Config) {
		if old.RequirePass != now.RequirePass {
			p.EndSessions()
		}
	})
	return p
}
