// Package tlsconf turns certificate files and Redis's tls-* settings into crypto/tls configurations, and issues
// certificates. Its errors name files, and never quote their contents.
package tlsconf

import (
	"context"
	"crypto/tls"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// ReloadInterval is how often a node reads its certificate files.
const ReloadInterval = 10 * time.Second

// Values of Options.AuthClients. Any other value requires a certificate.
const (
	AuthNo       = "no"
	AuthOptional = "optional"
)

// Options mirror the tls-* settings.
type Options struct {
	Pair       KeyPair
	ClientPair KeyPair // for dialing the bus; defaults to Pair
	CAFile     string
	CADir      string

	AuthClients    string
	Protocols      string        // such as "TLSv1.2 TLSv1.3"
	Ciphers        string        // an OpenSSL cipher list, for TLS 1.2
	SessionTimeout time.Duration // lifetime of session tickets; 0 disables them

	// Serve and Bus say that clients or other nodes use TLS. They enable the checks for that use.
	Serve, Bus bool
}

// Source holds a node's current TLS configurations. Get one for each handshake, and do not modify it. Any change of the
// options or files replaces all of them, which also invalidates session tickets.
type Source struct {
	cur atomic.Pointer[configs]
	err atomic.Pointer[error] // of the last Reload
	now func() time.Time

	mu sync.Mutex // serializes loading
}

// NewSource loads the files that o names. Without a certificate, the bus gets a self-signed one.
func NewSource(o Options) (*Source, error) {
	s := &Source{now: time.Now}
	if err := s.Update(o); err != nil {
		return nil, err
	}
	return s, nil
}

// Clients returns the configuration of the TLS client ports.
func (s *Source) Clients() *tls.Config { return s.cur.Load().clients }

// HTTP is like Clients, but never requires a certificate, because health probes have none. The handler must check it.
func (s *Source) HTTP() *tls.Config { return s.cur.Load().http }

// Bus returns the configuration of the cluster bus.
func (s *Source) Bus() *Bus { return s.cur.Load().bus }

// Outgoing is like Bus().Client, for servers outside the cluster. It follows the files without a rotation.
func (s *Source) Outgoing() *tls.Config { return s.cur.Load().outgoing }

// Certificates describes the certificates in use, with at most one entry for each role.
func (s *Source) Certificates() []Summary { return s.cur.Load().expiries.summaries() }

// Err returns why the files on disk are not the ones in use, or nil.
func (s *Source) Err() error {
	err := *s.err.Load()
	if b := s.Bus(); err == nil && b.Stage != Settled && s.now().Sub(b.since) > overdueAfter {
		return errOverdue
	}
	return err
}

// Update switches to o, and reads the files again. After an error, nothing has changed.
func (s *Source) Update(o Options) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err := s.load(o)
	if err == nil {
		s.err.Store(new(error))
	}
	return err
}

// Reload reads the files again. After an error, the previous certificates stay in use.
func (s *Source) Reload() (changed bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed, err = s.load(s.cur.Load().options)
	s.err.Store(&err)
	return changed, err
}

func (s *Source) load(o Options) (changed bool, err error) {
	m, err := readMaterial(&o, s.now())
	if err != nil {
		return false, err
	}
	old := s.cur.Load()
	if old != nil {
		if old.options == o && old.material.equal(m) {
			return false, nil
		}
		if err := m.checkReplaces(old.material, s.now()); err != nil {
			return false, err
		}
	}
	next, err := newConfigs(o, m, s.now)
	if err != nil {
		return false, err
	}
	if old != nil && old.options.Bus && o.Bus {
		if next.bus, err = next.bus.succeed(old.bus, s.now()); err != nil {
			return false, err
		}
	}
	if old != nil {
		next.expiries.inherit(old.expiries)
	}
	s.cur.Store(next)
	return true, nil
}

// Watch calls Reload every ReloadInterval until ctx is done. It logs each change, and each error once.
func (s *Source) Watch(ctx context.Context, log *slog.Logger) {
	tick := time.NewTicker(ReloadInterval)
	defer tick.Stop()
	var logged *material
	for {
		if m := s.cur.Load().material; m != logged && len(m.skippedCAs) > 0 {
			log.Warn("some CA certificates are not trusted; replace them if they are in use", "count", len(m.skippedCAs), "first", m.skippedCAs[0])
			logged = m
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		before := s.Err()
		switch changed, err := s.Reload(); {
		case changed:
			log.Info("reloaded the TLS certificates")
		case err != nil && (before == nil || before.Error() != err.Error()):
			log.Warn("cannot reload the TLS certificates; the previous ones stay in use", "err", err)
		}
	}
}
