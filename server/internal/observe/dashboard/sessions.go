package dashboard

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/ringcache/ringcache/server/internal/observe/httpd"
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

type session struct {
	id          httpd.Identity
	began, used time.Time
}

// sessionStore holds this node's login sessions. The zero value is ready.
type sessionStore struct {
	mu struct {
		sync.Mutex
		sessions map[[sha256.Size]byte]session
	}
}

// begin creates a session if the password check, login(), succeeds. The check runs under the lock, so that a login
// with an old password cannot race with UsersChanged.
func (ss *sessionStore) begin(now time.Time, login func() (httpd.Identity, bool)) (s secrets, ok bool) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	id, ok := login()
	if !ok {
		return s, false
	}
	if ss.mu.sessions == nil {
		ss.mu.sessions = map[[sha256.Size]byte]session{}
	}
	if len(ss.mu.sessions) >= maxSessions {
		ss.endIdlest(now)
	}
	s = secrets{rand.Text(), rand.Text()}
	ss.mu.sessions[s.digest()] = session{id, now, now}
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

// use returns the identity of the unexpired session that s belongs to, and resets its idle time.
func (ss *sessionStore) use(s secrets, now time.Time) (httpd.Identity, bool) {
	digest := s.digest()
	ss.mu.Lock()
	defer ss.mu.Unlock()
	found, ok := ss.mu.sessions[digest]
	if !ok || now.Sub(found.used) > sessionIdle || now.Sub(found.began) > sessionLife {
		delete(ss.mu.sessions, digest)
		return httpd.Identity{}, false
	}
	ss.mu.sessions[digest] = session{found.id, found.began, now}
	return found.id, true
}

func (ss *sessionStore) end(s secrets) {
	ss.mu.Lock()
	defer ss.mu.Unlock()
	delete(ss.mu.sessions, s.digest())
}

// UsersChanged ends the sessions whose user or password is gone, so that they stay ended even if it comes back.
func (h *Handler) UsersChanged() {
	ss := &h.sessions
	ss.mu.Lock()
	defer ss.mu.Unlock()
	maps.DeleteFunc(ss.mu.sessions, func(_ [sha256.Size]byte, s session) bool { return !h.opt.Access.Valid(s.id) })
}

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

func (h *Handler) login(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	var given struct {
		User     string `json:"user"`
		Password string `json:"password"`
	}
	if err := readBody(r, &given); err != nil {
		return nil, err
	}
	if !h.opt.Access.Known() {
		return nil, httpd.ErrUsersUnknown
	}
	var s secrets
	ok, wait := h.opt.Limiter.Try(w, r, func() (begun bool) {
		s, begun = h.sessions.begin(time.Now(), func() (httpd.Identity, bool) {
			return h.opt.Access.Login(cmp.Or(given.User, httpd.DefaultUser), given.Password, r.RemoteAddr)
		})
		return begun
	})
	switch {
	case wait > 0:
		return nil, httpErrorf(http.StatusTooManyRequests, "too many failed logins; try again in %d s", wait)
	case !ok:
		if leftOut, due := h.denied.Allow(); due {
			h.opt.Log.Warn("dashboard login failed", "addr", r.RemoteAddr, "left_out", leftOut)
		}
		return nil, httpErrorf(http.StatusUnauthorized, "the user name or password is wrong")
	}
	http.SetCookie(w, h.cookie(r, s.cookie, int(sessionLife/time.Second)))
	return json.Marshal(map[string]string{"token": s.token})
}

func (h *Handler) logout(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	h.sessions.end(h.secretsOf(r))
	http.SetCookie(w, h.cookie(r, "", -1))
	return []byte("{}"), nil
}
