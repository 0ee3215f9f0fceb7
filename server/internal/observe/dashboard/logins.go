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
	maxSessions = 256                // one more ends the session that has been idle longest
	sessionIdle = 12 * time.Hour     // a session ends when it has not been used for so long
	sessionLife = 7 * 24 * time.Hour // and when it is so old
)

// A session has two secrets, and a request needs both. One is a cookie, which scripts cannot read. But a browser sends cookies to every port of a host,
// so any other server there gets to see it. The other is a token, which the page keeps in the storage of its own origin and sends as pageHeader.
type secrets struct{ cookie, token string }

// digest is what the node remembers of the secrets. The time that it takes to look a digest up tells nothing about them.
func (s secrets) digest() [sha256.Size]byte { return sha256.Sum256([]byte(s.cookie + "\n" + s.token)) }

type session struct{ began, used time.Time }

// logins are the sessions of this node. The zero value is ready.
type logins struct {
	mu struct {
		sync.Mutex
		sessions map[[sha256.Size]byte]session
	}
}

// begin begins a session if correct says that the password is right. correct runs under the lock, so that no session with an old password outlives endAll.
func (l *logins) begin(now time.Time, correct func() bool) (s secrets, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !correct() {
		return s, false
	}
	if l.mu.sessions == nil {
		l.mu.sessions = map[[sha256.Size]byte]session{}
	}
	if len(l.mu.sessions) >= maxSessions {
		l.endIdlest(now)
	}
	s = secrets{rand.Text(), rand.Text()}
	l.mu.sessions[s.digest()] = session{now, now}
	return s, true
}

// endIdlest makes room for a session. The lock is held.
func (l *logins) endIdlest(now time.Time) {
	var idlest [sha256.Size]byte
	since := now
	for digest, s := range l.mu.sessions {
		if !s.used.After(since) {
			idlest, since = digest, s.used
		}
	}
	delete(l.mu.sessions, idlest)
}

// use reports whether the secrets are those of a session that lasts.
func (l *logins) use(s secrets, now time.Time) bool {
	digest := s.digest()
	l.mu.Lock()
	defer l.mu.Unlock()
	found, ok := l.mu.sessions[digest]
	if !ok || now.Sub(found.used) > sessionIdle || now.Sub(found.began) > sessionLife {
		delete(l.mu.sessions, digest)
		return false
	}
	l.mu.sessions[digest] = session{found.began, now}
	return true
}

func (l *logins) end(s secrets) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mu.sessions, s.digest())
}

func (l *logins) endAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	clear(l.mu.sessions)
}

// EndSessions logs everybody out.
func (p *Page) EndSessions() { p.logins.endAll() }

// cookie is the cookie of this node. Nodes on one host share the browser's cookies, so the name has the node's id in it. Without a path, the browser
// sends it only below api/, wherever a proxy has put that.
func (p *Page) cookie(r *http.Request, value string, maxAge int) *http.Cookie {
	return &http.Cookie{
		Name: p.cookieName(), Value: value, MaxAge: maxAge, HttpOnly: true, SameSite: http.SameSiteStrictMode,
		Secure: strings.HasPrefix(r.Header.Get("Origin"), "https://"),
	}
}

func (p *Page) cookieName() string { return "ringcache-" + string(p.opt.Views.Self().ID) }

func (p *Page) secretsOf(r *http.Request) secrets {
	s := secrets{token: r.Header.Get(pageHeader)}
	if c, err := r.Cookie(p.cookieName()); err == nil {
		s.cookie = c.Value
	}
	return s
}

// loggedIn serves an endpoint only within a session, if the node has a password.
func (p *Page) loggedIn(next endpoint) endpoint {
	return func(w http.ResponseWriter, r *http.Request) ([]byte, error) {
		if p.opt.Node.PasswordSet() && !p.logins.use(p.secretsOf(r), time.Now()) {
			return nil, refuse(http.StatusUnauthorized, "log in first")
		}
		return next(w, r)
	}
}

func (p *Page) login(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	var given struct {
		Password string `json:"password"`
	}
	if err := readBody(r, &given); err != nil {
		return nil, err
	}
	var s secrets
	ok, wait := p.opt.Guesses.Try(w, r, func() (begun bool) {
		s, begun = p.logins.begin(time.Now(), func() bool { return p.opt.Node.CheckPassword("default", given.Password) })
		return begun
	})
	switch {
	case wait > 0:
		return nil, refuse(http.StatusTooManyRequests, "there were too many wrong passwords; try again in %d s", wait)
	case !ok:
		if leftOut, due := p.denied.Due(); due {
			p.opt.Log.Warn("somebody has failed to log in to the page", "addr", r.RemoteAddr, "left_out", leftOut)
		}
		return nil, refuse(http.StatusUnauthorized, "the password is wrong")
	}
	http.SetCookie(w, p.cookie(r, s.cookie, int(sessionLife/time.Second)))
	return json.Marshal(map[string]string{"token": s.token})
}

func (p *Page) logout(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	p.logins.end(p.secretsOf(r))
	http.SetCookie(w, p.cookie(r, "", -1))
	return []byte("{}"), nil
}
