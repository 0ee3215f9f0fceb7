package boot

import (
	"context"
	"net/http"
	"time"

	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/observe/dashboard"
	"github.com/ringcache/ringcache/server/internal/observe/httpd"
)

// newDashboard returns the handler for all HTTP paths except /metrics and the health probes.
func newDashboard(w runningNode, hosts httpd.Hosts, guesses *httpd.LoginLimiter) http.Handler {
	p := dashboard.New(dashboard.Options{
		Node: w.server.Node(), Access: w.users, Views: w.topics, Hosts: hosts, Limiter: guesses, Log: w.log,
		ClientAddrs: func(r *http.Request) []string { return addrsOpenTo(w.settings.Load(), r) },
		AwaitUsers:  w.awaitCurrentUsers,
	})
	w.users.Watch(p.UsersChanged)
	return p
}

// awaitCurrentUsers waits through an election for a lease, without which the node may have missed a change of users.
func (n runningNode) awaitCurrentUsers(ctx context.Context) bool {
	const pollInterval = 20 * time.Millisecond
	ctx, cancel := context.WithTimeout(ctx, n.settings.Load().NodeTimeout.Std())
	defer cancel()
	for n.users.HasUsers() && control.Mono() >= n.control.LeaseUntil() {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(pollInterval):
		}
	}
	return true
}
