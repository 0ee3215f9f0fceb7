package main

import (
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/config"
)

const (
	// shortestSecret is the length in bytes from which a secret is looked for. A shorter one would be found in many harmless texts.
	shortestSecret = 4
	// keptSecrets is how many secrets are looked for. Earlier passwords are among them, because other nodes may still have those.
	keptSecrets = 8
	secretMask  = "(hidden)"
	// scriptSays begins the only kind of message that has text of users in it.
	scriptSays = "a script logs: "
)

// secrets takes the node's secrets out of log lines. The node itself logs none, but a script or the text of an error might.
type secrets struct {
	known atomic.Pointer[[]string] // the newest is last
}

// learn notes the secrets of the settings. Only one goroutine calls it at a time.
func (s *secrets) learn(cfg *config.Config) {
	var known []string
	if old := s.known.Load(); old != nil {
		known = slices.Clone(*old)
	}
	for _, secret := range []string{cfg.ClusterSecret, cfg.RequirePass} {
		if len(secret) >= shortestSecret {
			known = append(slices.DeleteFunc(known, func(k string) bool { return k == secret }), secret)
		}
	}
	known = known[max(len(known)-keptSecrets, 0):]
	s.known.Store(&known)
}

// replace masks the secrets in an attribute. It leaves the node's own messages alone: a gap in a known sentence would give the secret away.
func (s *secrets) replace(a slog.Attr) slog.Attr {
	known := *s.known.Load()
	if kind := a.Value.Kind(); len(known) == 0 || kind != slog.KindString && kind != slog.KindAny || a.Key == slog.LevelKey || a.Key == "self" {
		return a
	}
	head, text := "", a.Value.String()
	if a.Key == slog.MessageKey {
		var byScript bool
		if text, byScript = strings.CutPrefix(text, scriptSays); !byScript {
			return a
		}
		head = scriptSays
	}
	if !slices.ContainsFunc(known, func(secret string) bool { return strings.Contains(text, secret) }) {
		return a
	}
	for _, secret := range slices.SortedFunc(slices.Values(known), func(a, b string) int { return len(b) - len(a) }) { // one may be a part of another
		text = strings.ReplaceAll(text, secret, secretMask)
	}
	return slog.String(a.Key, head+text)
}
