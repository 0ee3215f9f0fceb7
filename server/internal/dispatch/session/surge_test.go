package session_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestSurge pipelines cross-node scripts while the window is full. They wait, but single commands do not. Only the
// pipeline of a client that has timed out is dropped, and only once it has waited for long.
func TestSurge(t *testing.T) {
	nd := nodetest.Start(t, 2, 1)[0]
	l, other := nd.Loops[0], nd.Client(t)
	const depth = 5
	script := func(name string) string {
		return nodetest.Encode("EVAL", "redis.call('incr', KEYS[2]) return redis.call('incr', KEYS[1])", "2", nodetest.KeyOn(0, 2, name), nodetest.KeyOn(1, 2, name))
	}
	await := func(what string, is func(inFlight, waiting int) bool) {
		nodetest.WaitFor(t, what, func() (ok bool) {
			nodetest.OnLoop(t, l, func() { ok = is(l.Sessions.Surge()) })
			return ok
		})
	}
	queued := 0
	send := func(name string) *nodetest.Client {
		c := nd.Client(t)
		c.Send(strings.Repeat(script(name), depth))
		queued++
		await(name+" to wait", func(_, waiting int) bool { return waiting == queued })
		return c
	}
	var release func()
	nodetest.OnLoop(t, l, func() { release = l.Sessions.FillSurgeWindow() })

	forgetful := send("forgetful")
	nodetest.OnSessions(t, nd, func(s *session.Session) { s.Backdate(-time.Hour) }) // it closes right after sending
	forgetful.Conn.Close()
	nodetest.WaitFor(t, "the hangup", func() (ended bool) {
		nodetest.OnSessions(t, nd, func(s *session.Session) { ended = ended || s.State().Ended })
		return ended
	})
	patient := send("patient")
	other.Send(script("single"))
	other.WantReply(":1|")
	other.Want("GET "+nodetest.KeyOn(0, 2, "patient"), "$-1|")
	impatient := send("impatient")
	nodetest.OnSessions(t, nd, func(s *session.Session) { s.Backdate(2 * time.Hour) })
	impatient.Conn.Close()
	await("the abandoned pipeline to be dropped", func(_, waiting int) bool {
		l.Sessions.CheckTurns()
		return waiting == queued-1
	})

	nodetest.OnLoop(t, l, release)
	for i := range depth {
		patient.WantReply(fmt.Sprint(":", i+1, "|"))
	}
	await("the window to empty", func(inFlight, waiting int) bool { return inFlight == 0 && waiting == 0 })
	nodetest.WaitFor(t, "the writes of a client that never reads", func() bool {
		return other.Do("GET "+nodetest.KeyOn(0, 2, "forgetful")) == fmt.Sprint("$1|", depth, "|")
	})
	other.Want("GET "+nodetest.KeyOn(0, 2, "impatient"), "$-1|")
}
