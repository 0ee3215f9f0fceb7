package boot

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/tlsconf"
)

// loadCertificates returns a Source that follows the files and the settings until stop is called.
func loadCertificates(ctx context.Context, log *slog.Logger, settings *config.Store) (certs *tlsconf.Source, stop func(), err error) {
	if certs, err = tlsconf.NewSource(settings.Load().TLSOptions()); err != nil {
		return nil, nil, err
	}
	settings.BeforeSet(func(now *config.Config, names []string) error {
		if !slices.ContainsFunc(names, func(name string) bool { return strings.Contains(name, "tls") }) {
			return nil // a bad file must not fail other settings
		}
		return certs.Update(now.TLSOptions())
	})
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() { certs.Watch(ctx, log) })
	return certs, func() { cancel(); watching.Wait() }, nil
}
