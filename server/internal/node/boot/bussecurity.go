package boot

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/tlsconf"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control"
)

const (
	// busPollEvery is how often a node reads its secret file, and looks for reloaded certificates.
	busPollEvery = time.Second

	secretLabelBytes = 2 // enough to tell a few secrets apart
)

var tlsModes = map[string]bus.TLSMode{"no": bus.TLSOff, "optional": bus.TLSOptional, "yes": bus.TLSRequired}

// busSecurity keeps the bus's policy up to date with the settings, the secret file and the certificates.
type busSecurity struct {
	settings *config.Store
	certs    *tlsconf.Source
	log      *slog.Logger
	guard    *bus.Guard

	serving  atomic.Bool                      // the node has been admitted, so a reload must not partition it
	labelKey atomic.Pointer[ring.HashKey]     // nil until the node has a map
	state    atomic.Pointer[control.BusState] // published after the policy is enforced
	fileErr  atomic.Pointer[string]           // why the secret file is not in use, or ""
	lastRead []string                         // result of the previous pollFile, which owns it

	control  atomic.Pointer[control.Plane] // nil until attach
	rotation caRotation                    // owned by rotate

	// mu serializes apply. It comes after the settings' lock.
	mu struct {
		sync.Mutex
		policy  bus.Policy
		certs   *tlsconf.Bus // the source of policy's TLS fields
		waiting string       // what the CA rotation waits for
		certErr bool         // a rejected certificate has been logged
	}
}

func newBusSecurity(log *slog.Logger, settings *config.Store, certs *tlsconf.Source) *busSecurity {
	b := &busSecurity{settings: settings, certs: certs, log: log}
	b.mu.policy = bus.Policy{Secrets: settings.Load().ClusterSecrets()}
	b.guard = bus.NewGuard(b.mu.policy)
	b.state.Store(new(control.BusState))
	b.fileErr.Store(new(string))
	settings.Watch(func(*config.Config) { b.apply() })
	return b
}

// start polls until stop is called. Polling continues during a graceful shutdown, which needs the bus.
func (b *busSecurity) start() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var polling sync.WaitGroup
	polling.Go(func() {
		ticks, ticker := clock.NewTicker(busPollEvery)
		defer ticker.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-ticks:
				b.pollFile()
				b.apply()
				b.rotate(ctx)
			}
		}
	})
	return func() { cancel(); polling.Wait() }
}

// pollFile adopts the secret file once two consecutive reads agree, because a half-written secret looks valid.
func (b *busSecurity) pollFile() {
	var err error
	if cfg := b.settings.Load(); cfg.SecretFileRereadable() {
		before := b.lastRead
		if b.lastRead, err = cfg.RereadClusterSecrets(); !slices.Equal(b.lastRead, before) {
			return
		}
		if err == nil {
			err = b.settings.SetClusterSecrets(cfg.ClusterSecretFile, b.lastRead, b.serving.Load())
		}
	}
	text := ""
	if err != nil {
		text = "cluster-secret-file: " + err.Error()
	}
	if *b.fileErr.Swap(&text) != text && err != nil {
		b.log.Warn("cannot reload the cluster secret file; the previous secrets stay in use", "err", err)
	}
}

// apply enforces the current settings and certificates, and then publishes the state.
func (b *busSecurity) apply() {
	b.mu.Lock()
	defer b.mu.Unlock()
	cfg, before, state := b.settings.Load(), b.mu.policy, *b.state.Load()
	certs := b.certs.Bus()
	p := bus.Policy{Secrets: cfg.ClusterSecrets(), TLS: tlsModes[cfg.BusTLS()], Server: certs.Server, Client: certs.Client, CAs: certs.CAs}
	newSecrets := !slices.Equal(p.Secrets, before.Secrets)
	if newSecrets || p.TLS != before.TLS || certs != b.mu.certs {
		b.mu.policy, b.mu.certs = p, certs
		if closed := b.guard.Set(p); closed > 0 || newSecrets {
			b.log.Info("the cluster bus has new credentials", "secrets", len(p.Secrets), "tls_cluster", cfg.BusTLS(), "closed_connections", closed)
		}
		state = control.BusState{TLS: cfg.BusTLS()}
		if p.TLS != bus.TLSOff {
			trusted, issuer := certs.Labels()
			state.CAs, state.Issuer = strings.Join(trusted, " "), issuer
		}
	}
	certErr := b.guard.CertError(time.Now())
	if certErr != "" && !b.mu.certErr {
		b.log.Warn("a certificate was rejected on the cluster bus: each node's tls-ca-cert-file must contain the CAs of all nodes", "err", certErr)
	}
	b.mu.certErr = certErr != ""
	state.Secrets, state.Error = secretLabels(p.Secrets, b.labelKey.Load()), cmp.Or(*b.fileErr.Load(), certErr)
	if err := b.certs.Err(); err != nil && p.TLS != bus.TLSOff {
		state.Error = cmp.Or(state.Error, err.Error())
	}
	state.WaitingFor = b.mu.waiting
	b.state.Store(&state)
}

// setLabelKey supplies the key of secretLabels.
func (b *busSecurity) setLabelKey(key ring.HashKey) {
	b.labelKey.Store(&key)
	b.apply()
}

// secretLabels names secrets in the status. A plain hash would let its readers test guesses offline, so the labels are
// keyed with the cluster's random hash key, which clients never see. Without that key they say nothing.
func secretLabels(secrets []string, key *ring.HashKey) string {
	labels := make([]string, len(secrets))
	for i, secret := range secrets {
		switch {
		case secret == bus.NoSecret:
			labels[i] = config.NoSecretLine
		case key == nil || key.IsZero():
			labels[i] = "set"
		default:
			mac := hmac.New(sha256.New, key[:])
			mac.Write([]byte("ringcache secret label 1" + secret))
			labels[i] = hex.EncodeToString(mac.Sum(nil)[:secretLabelBytes])
		}
	}
	return strings.Join(labels, " ")
}
