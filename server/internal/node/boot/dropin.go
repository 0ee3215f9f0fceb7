package boot

import (
	"context"
	"errors"
	"time"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/server/internal/observe/health"
)

// readyPollInterval is how often a starting node checks whether it serves keys.
const readyPollInterval = 50 * time.Millisecond

var errUnprotected = errors.New("protected-mode is on, but other machines could use this node without a password: " +
	"set requirepass, or protected-mode no")

// checkProtectedMode follows sealBus. It applies Redis's rule for protected mode where a random cluster secret has
// satisfied ours. open says that clients need no password.
func checkProtectedMode(cfg *config.Config, open bool) error {
	needsPassword := cfg.RandomSecret && cfg.ProtectedMode == config.Yes && cfg.Exposed()
	if needsPassword && open {
		return errUnprotected
	}
	return cfg.CheckProtectedBus()
}

// keepsProtectedMode is checkProtectedMode for a CONFIG SET that would result in now.
func (c clusterConfig) keepsProtectedMode(now *config.Config) error {
	switch old := c.Load(); {
	case now.RequirePass != old.RequirePass:
		return checkProtectedMode(now, now.RequirePass == "")
	case now.ProtectedMode != old.ProtectedMode:
		return checkProtectedMode(now, c.users.Unprotected())
	}
	return now.CheckProtectedBus()
}

// logReadyLine logs the line that tools such as Testcontainers expect from Redis, once the node serves all keys. Open
// ports do not show that: the node may still lack a lease, or be loading its journal.
func (n runningNode) logReadyLine(ctx context.Context) (stop func()) {
	if n.settings.Load().DropIn != config.Yes {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for !servesAllKeys(healthState(ctx, n)) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(readyPollInterval):
			}
		}
		n.log.Info("* Ready to accept connections")
	}()
	return func() { cancel(); <-done }
}

func servesAllKeys(s health.State) bool {
	return s.NotServing() == "" && s.Status.Slots.Unserved+s.Status.Waiting.Slots == 0
}
