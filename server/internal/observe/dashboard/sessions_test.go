package dashboard

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// visitor is a browser that has logged in.
type visitor struct {
	cookie *http.Cookie
	token  string
}

func logIn(t *testing.T, p *Handler) visitor {
	t.Helper()
	got := serve(p, request("/api/login", `{"password":"secret"}`))
	var reply struct{ Token string }
	if err := json.Unmarshal(got.Body.Bytes(), &reply); err != nil || got.Code != http.StatusOK {
		t.Fatalf("login: status %d, %s", got.Code, got.Body)
	}
	cookie, err := http.ParseSetCookie(got.Header().Get("Set-Cookie"))
	if err != nil {
		t.Fatal(err)
	}
	return visitor{cookie, reply.Token}
}

func (v visitor) send(p *Handler, path, body string) int {
	r := request(path, body)
	r.AddCookie(v.cookie)
	r.Header.Set(csrfHeader, v.token)
	return serve(p, r).Code
}

func (v visitor) admitted(p *Handler) bool { return v.send(p, "/api/status", "") == http.StatusOK }

func TestSessionNeedsBothSecrets(t *testing.T) {
	f := &fake{password: "secret"}
	p := newTestHandler(f)
	a, b := logIn(t, p), logIn(t, p)
	if c := a.cookie; c.Name != "ringcache-a1" || !c.HttpOnly || c.SameSite != http.SameSiteStrictMode || c.Secure {
		t.Errorf("the cookie is %v", c)
	}
	for i, v := range []visitor{{a.cookie, "none"}, {a.cookie, b.token}, {&http.Cookie{Name: "other"}, a.token}} {
		if v.admitted(p) {
			t.Errorf("visitor %d is admitted", i)
		}
	}
	if !a.admitted(p) || !b.admitted(p) {
		t.Error("a session does not work")
	}
	a.send(p, "/api/logout", "{}")
	if a.admitted(p) || !b.admitted(p) {
		t.Error("a logout must end its own session, and no other")
	}
	if p.UsersChanged(); !b.admitted(p) {
		t.Error("an unrelated change has ended a session")
	}
	f.password = "other"
	p.UsersChanged()
	f.password = "secret"
	if b.admitted(p) {
		t.Error("a session has outlived its password")
	}

	r := request("/api/login", `{"password":"secret"}`)
	r.Header.Set("Origin", "https://"+r.Host)
	if c, err := http.ParseSetCookie(serve(p, r).Header().Get("Set-Cookie")); err != nil || !c.Secure {
		t.Errorf("behind a proxy with TLS, the cookie is %v, %v", c, err)
	}
}

func TestSessionsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newTestHandler(&fake{password: "secret"})
		idle, busy, began := logIn(t, p), logIn(t, p), time.Now()
		for busy.admitted(p) && time.Since(began) < 2*sessionLife {
			<-time.After(time.Hour)
			if time.Since(began) == sessionIdle+time.Hour && idle.admitted(p) {
				t.Error("an idle session has not ended")
			}
		}
		if lasted := time.Since(began); lasted != sessionLife+time.Hour {
			t.Errorf("a busy session has lasted %v", lasted)
		}

		idle, busy = logIn(t, p), logIn(t, p)
		for range 2 * maxSessions {
			<-time.After(time.Second)
			logIn(t, p)
			if !busy.admitted(p) {
				t.Fatal("a busy session was evicted")
			}
		}
		if idle.admitted(p) || len(p.sessions.mu.sessions) != maxSessions {
			t.Errorf("there are %d sessions, or the idlest is among them", len(p.sessions.mu.sessions))
		}
	})
}

func TestAttemptsAreLimited(t *testing.T) {
	const freeAttempts, attemptEvery = 5, 10 * time.Second // as the manual says
	synctest.Test(t, func(t *testing.T) {
		p := newTestHandler(&fake{password: "secret"})
		try := func(from, password string) int {
			r := request("/api/login", fmt.Sprintf(`{"password":%q}`, password))
			r.RemoteAddr = from
			return serve(p, r).Code
		}
		checked := func() int32 {
			var n atomic.Int32
			var wg sync.WaitGroup
			for i := range 100 {
				wg.Go(func() {
					if try(fmt.Sprintf("[2001:db8::%x]:%d", i, 1000+i), "wrong") == http.StatusUnauthorized {
						n.Add(1)
					}
				})
			}
			wg.Wait()
			return n.Load()
		}
		if n := checked(); n != freeAttempts {
			t.Errorf("%d passwords were checked at once", n)
		}
		if got := try("[2001:db8::1]:1", "secret"); got != http.StatusTooManyRequests {
			t.Errorf("the right password shows during the pause: status %d", got)
		}
		if got := try("10.0.0.9:1", "secret"); got != http.StatusOK {
			t.Errorf("another address gets status %d", got)
		}
		<-time.After(attemptEvery)
		if n := checked(); n != 1 {
			t.Errorf("%d passwords were checked after the pause", n)
		}
		<-time.After(attemptEvery)
		if got := try("[2001:db8::1]:1", "secret"); got != http.StatusOK {
			t.Errorf("after the pause, the right password gets status %d", got)
		}
	})
}
