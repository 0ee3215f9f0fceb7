package boot

import (
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/config"
)

const (
	// minSecretLen is the shortest secret that is masked, in bytes. Shorter ones would match much harmless text.
	minSecretLen = 4
	// maxSecrets is how many secrets are masked. That includes old passwords, which other nodes may still use.
	maxSecrets = 8 + config.MaxClusterSecrets
	secretMask = "(hidden)"
	// scriptLogPrefix starts the only log message that contains user-supplied text.
	scriptLogPrefix = "a script logs: "
)

// secrets masks passwords in log lines. The node itself logs none, but a script or an error text might.
type secrets struct {
	known atomic.Pointer[[]string] // the newest is last
}

// learn adds the secrets in cfg. It must not be called concurrently.
func (s *secrets) learn(cfg *config.Config) {
	var known []string
	if old := s.known.Load(); old != nil {
		known = slices.Clone(*old)
	}
	for _, secret := range slices.Concat(cfg.ClusterSecrets(), []string{cfg.RequirePass, cfg.PasswordFiles.Extra, cfg.SentinelPass}) {
		if len(secret) >= minSecretLen {
			known = append(slices.DeleteFunc(known, func(k string) bool { return k == secret }), secret)
		}
	}
	known = known[max(len(known)-maxSecrets, 0):]
	s.known.Store(&known)
}

// inMessage masks secrets in a script's log message. The node's own messages are left alone, because a gap in a known
// sentence would reveal the secret.
func (s *secrets) inMessage(message string) string {
	if text, byScript := strings.CutPrefix(message, scriptLogPrefix); byScript {
		if masked, found := s.mask(text); found {
			return scriptLogPrefix + masked
		}
	}
	return message
}

// inAttr masks the secrets in the value of an attribute.
func (s *secrets) inAttr(a slog.Attr) slog.Attr {
	if kind := a.Value.Kind(); kind == slog.KindString || kind == slog.KindAny {
		if masked, found := s.mask(a.Value.String()); found {
			return slog.String(a.Key, masked)
		}
	}
	return a
}

func (s *secrets) mask(text string) (masked string, found bool) {
	known := *s.known.Load()
	if !slices.ContainsFunc(known, func(secret string) bool { return strings.Contains(text, secret) }) {
		return text, false
	}
	// Longest first, because one secret may contain another.
	for _, secret := range slices.SortedFunc(slices.Values(known), func(a, b string) int { return len(b) - len(a) }) {
		text = strings.ReplaceAll(text, secret, secretMask)
	}
	return text, true
}
