package boot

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

// inMessage masks the secrets in what a script says. It leaves the node's own messages alone: a gap in a known sentence would give the
// secret away.
func (s *secrets) inMessage(message string) string {
	if text, byScript := strings.CutPrefix(message, scriptSays); byScript {
		if masked, found := s.mask(text); found {
			return scriptSays + masked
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
	for _, secret := range slices.SortedFunc(slices.Values(known), func(a, b string) int { return len(b) - len(a) }) { // one may be a part of another
		text = strings.ReplaceAll(text, secret, secretMask)
	}
	return text, true
}
