package boot

import (
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/server/internal/node/users"
)

// warnOpen warns each time that the client port or the HTTP port becomes usable without a password.
func warnOpen(log *slog.Logger, cfg *config.Config, access *users.Service) {
	var wasOpen, wasOpenHTTP bool
	access.Watch(func() {
		open, openHTTP := cfg.Exposed() && access.Unprotected(), cfg.HTTPExposed() && access.OpenTo("cluster", "status")
		fix := "set a password with requirepass"
		if access.DefinesDefault() {
			fix = "give the default user a password with ACL SETUSER, or turn it off"
		}
		if open && !wasOpen {
			log.Warn("anyone who can reach this node can read and write all keys: "+fix, "bind", strings.Join(cfg.Bind, ","))
		}
		if openHTTP && !wasOpenHTTP {
			log.Warn("anyone who can reach the HTTP port can monitor and control the cluster: "+fix, "port", cfg.HTTPPort)
		}
		wasOpen, wasOpenHTTP = open, openHTTP
	})
}

// openBus reports whether clients need a password while other nodes need none.
func openBus(id *bus.Identity) bool {
	if id.Policy().RequiresSecret() || !id.Keys.HasPassword() {
		return false
	}
	_, inUse := id.Keys.Members()
	return !inUse
}

// openBusGrace delays the warning about an unauthenticated bus: after a password is set, nodes must agree on a key.
const openBusGrace = 15 * time.Second

// busWarning logs one warning for each period in which the bus is unauthenticated.
type busWarning struct {
	mu     sync.Mutex // guards what follows
	since  time.Time  // when the bus became unauthenticated; zero while it is not
	warned bool
}

// check must be called periodically with the result of openBus.
func (w *busWarning) check(log *slog.Logger, open bool, now time.Time) {
	w.mu.Lock()
	if !open {
		w.since, w.warned = time.Time{}, false
	} else if w.since.IsZero() {
		w.since = now
	}
	due := open && !w.warned && now.Sub(w.since) >= openBusGrace
	w.warned = w.warned || due
	w.mu.Unlock()
	if due {
		log.Warn("the password does not protect the bus: set a cluster secret, or upgrade all nodes and give them the same requirepass")
	}
}
