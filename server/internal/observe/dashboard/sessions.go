package dashboard

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"time"
)

const (
	maxSessions = 256                // beyond this, the least recently used session is evicted
	sessionIdle = 12 * time.Hour     // a login session expires if unused for this long
	sessionLife = 7 * 24 * time.Hour // a login session expires at this age, even if in use
)

// secrets authenticate a session, and a request needs both. The cookie is hidden from scripts, but browsers send it to
// every port of the host. The token stays in the origin's storage and is sent as csrfHeader.
type secrets struct{ cookie, token string }

// digest returns the key under which the session is stored. Hashing keeps lookup timing from leaking the secrets.
func (s secrets) digest() [sha256.Size]byte { return sha256.Sum256([]byte(s.cookie + "\n" + s.token)) }

type session struct{ began, used time.Time }

// sessionStore holds this node's login sessions. The zero value is ready.
type sessionStore struct {
	mu struct {
		sync.Mutex
		sessions map[[sha256.Size]byte]session
	}
}

// begin creates a session if the password check, correct(), succeeds. The check runs under the lock, so that a login
// with an old password cannot race with endAll.
func (ss *sessionStore) begin(now time.Time, correct func() bool) (s secrets, ok bool) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	if !correct() {
		return s, false
	}
	if ss.mu.sessions == nil {
		ss.mu.sessions = map[[sha256.Size]byte]session{}
	}
	if len(ss.mu.sessions) >= maxSessions {
		ss.endIdlest(now)
	}
	s = secrets{rand.Text(), rand.Text()}
	ss.mu.sessions[s.digest()] = session{now, now}
	return s, true
}

// endIdlest evicts the least recently used session. The caller must hold ss.mu.
func (ss *sessionStore) endIdlest(now time.Time) {
	var idlest [sha256.Size]byte
	since := now
	for digest, s := range ss.mu.sessions {
		if !s.used.After(since) {
			idlest, since = digest, s.used
		}
	}
	delete(ss.mu.sessions, idlest)
}

// use reports whether s belongs to an unexpired session, and if so resets its idle time.
func (ss *sessionStore) use(s secrets, now time.Time) bool {
	digest := s.digest()
	ss.mu.Lock()
	defer ss.mu.Unlock()
	found, ok := ss.mu.sessions[digest]
	if !ok || now.Sub(found.used) > sessionIdle || now.Sub(found.began) > sessionLife {
		delete(ss.mu.sessions, digest)
		return false
	}
	ss.mu.sessions[digest] = session{found.began, now}
	return true
}

func (ss *sessionStore) end(s secrets) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	delete(ss.mu.sessions, s.digest())
}

func (ss *sessionStore) endAll() {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	clear(ss.mu.sessions)
}

// EndSessions logs everybody out.
func (h *Handler) EndSessions() { h.sessions.endAll() }

// cookie builds the session cookie. Its name contains the node ID, because nodes on one host share cookies. It has no
// Path, so the browser scopes it to api/, even under a proxy's prefix.
func (h *Handler) cookie(r *http.Request, value string, maxAge int) *http.Cookie {
	return &http.Cookie{
		Name: h.cookieName(), Value: value, MaxAge: maxAge, HttpOnly: true, SameSite: http.SameSiteStrictMode,
		Secure: strings.HasPrefix(r.Header.Get("Origin"), "https://"),
	}
}

func (h *Handler) cookieName() string { return "ringcache-" + string(h.opt.Views.Self().ID) }

func (h *Handler) secretsOf(r *http.Request) secrets {
	s := secrets{token: r.Header.Get(csrfHeader)}
	if c, err := r.Cookie(h.cookieName()); err == nil {
		s.cookie = c.Value
	}
	return s
}

// requireLogin rejects requests without a session, if the node has a password.
func (h *Handler) requireLogin(next endpoint) endpoint {
	return func(w http.ResponseWriter, r *http.Request) ([]byte, error) {
		if h.opt.Node.PasswordSet() && !h.sessions.use(h.secretsOf(r), time.Now()) {
			return nil, httpErrorf(http.StatusUnauthorized, "log in first")
		}
		return next(w, r)
	}
}

func (h *Handler) login(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	var given struct {
		Password string `json:"password"`
	}
	if err := readBody(r, &given); err != nil {
		return nil, err
	}
	var s secrets
	ok, wait := h.opt.Limiter.Try(w, r, func() (begun bool) {
		s, begun = h.sessions.begin(time.Now(), func() bool { return h.opt.Node.CheckPassword("default", given.Password) })
		return begun
	})
	switch {
	case wait > 0:
		return nil, httpErrorf(http.StatusTooManyRequests, "too many failed logins; try again in %d s", wait)
	case !ok:
		if leftOut, due := h.denied.Allow(); due {
			h.opt.Log.Warn("dashboard login failed", "addr", r.RemoteAddr, "left_out", leftOut)
		}
		return nil, httpErrorf(http.StatusUnauthorized, "the password is wrong")
	}
	http.SetCookie(w, h.cookie(r, s.cookie, int(sessionLife/time.Second)))
	return json.Marshal(map[string]string{"token": s.token})
}

func (h *Handler) logout(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	h.sessions.end(h.secretsOf(r))
	http.SetCookie(w, h.cookie(r, "", -1))
	return []byte("{}"), nil
}
