package boot

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/server/internal/node/users"
)

// passwordPollEvery is how often a node reads its password files.
const passwordPollEvery = time.Second

// passwordWatch keeps the settings up to date with the password files.
type passwordWatch struct {
	settings *config.Store
	users    *users.Service
	log      *slog.Logger

	lastRead config.PasswordFiles
	logged   string // the error of the previous poll, or ""
}

// watchPasswords polls until stop is called. It goes on during a graceful shutdown, in which clients still connect.
func watchPasswords(settings *config.Store, u *users.Service, log *slog.Logger) (stop func()) {
	if !settings.Load().HasPasswordFiles() {
		return func() {}
	}
	w := &passwordWatch{settings: settings, users: u, log: log}
	ctx, cancel := context.WithCancel(context.Background())
	var polling sync.WaitGroup
	polling.Go(func() {
		ticks, ticker := clock.NewTicker(passwordPollEvery)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticks:
				w.poll()
			}
		}
	})
	return func() { cancel(); polling.Wait() }
}

// poll adopts the files once two consecutive reads agree, because a half-written password looks valid.
func (w *passwordWatch) poll() {
	files, readErr := w.settings.Load().RereadPasswords()
	if before := w.lastRead; files != before {
		w.lastRead = files
		return
	}
	changed, err := w.settings.SetPasswords(files)
	switch {
	case changed && w.users.DefinesDefault():
		w.log.Warn("the password files have changed, but ACL defines the default user: change its passwords with ACL SETUSER default")
	case changed:
		w.log.Info("the password files have changed", "extra_password", files.Extra != "")
	}
	text := ""
	if err = errors.Join(readErr, err); err != nil {
		text = err.Error()
	}
	if text != w.logged && err != nil {
		w.log.Warn("cannot reload a password file", "err", err)
	}
	w.logged = text
}
