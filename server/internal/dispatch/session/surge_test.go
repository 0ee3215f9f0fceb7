package session_test

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

const surgeDepth = 5 // scripts per pipeline

// surge is a node whose window is full, so that pipelined cross-node scripts wait.
type surge struct {
	t       *testing.T
	nd      *nodetest.Node
	other   *nodetest.Client
	release func()
	prefix  string // of each pipeline
	ended   int
}

func startSurge(t *testing.T) *surge {
	s := &surge{t: t, nd: nodetest.Start(t, 2, 1)[0]}
	s.other = s.nd.Client(t)
	s.onLoop(func(mgr *session.Manager) { s.release = mgr.FillSurgeWindow() })
	return s
}

func (s *surge) onLoop(fn func(*session.Manager)) {
	l := s.nd.Loops[0]
	nodetest.OnLoop(s.t, l, func() { fn(l.Sessions) })
}

func surgeScript(name string) string {
	const text = "redis.call('incr', KEYS[2]) return redis.call('incr', KEYS[1])"
	return nodetest.Encode("EVAL", text, "2", nodetest.KeyOn(0, 2, name), nodetest.KeyOn(1, 2, name))
}

// waiting drops what may be dropped, and returns the number of pipelines that still wait for their turn.
func (s *surge) waiting() (n int) {
	s.onLoop(func(mgr *session.Manager) {
		mgr.CheckTurns()
		_, n = mgr.Surge()
	})
	return n
}

// send returns a client whose pipeline waits, and ends with the given commands.
func (s *surge) send(name string, more ...string) *nodetest.Client {
	c, before := s.nd.Client(s.t), s.waiting()
	c.Send(s.prefix + strings.Repeat(surgeScript(name), surgeDepth) + strings.Join(more, ""))
	nodetest.WaitFor(s.t, name+" to wait", func() bool { return s.waiting() == before+1 })
	return c
}

// crowd returns just enough waiting clients that their pipelines may be dropped.
func (s *surge) crowd(name string, more ...string) (clients []*nodetest.Client) {
	for i := range session.SparedPipelines + 1 {
		clients = append(clients, s.send(fmt.Sprint(name, i), more...))
	}
	return clients
}

// hangUp ends the clients' input after that much silence, and waits until the node has noticed.
func (s *surge) hangUp(silence time.Duration, how func(*net.TCPConn) error, clients ...*nodetest.Client) {
	backdate := func(by time.Duration) {
		nodetest.OnSessions(s.t, s.nd, func(ses *session.Session) { ses.Backdate(by) })
	}
	backdate(silence)
	for _, c := range clients {
		if err := how(c.Conn.(*net.TCPConn)); err != nil {
			s.t.Fatal(err)
		}
	}
	s.ended += len(clients)
	nodetest.WaitFor(s.t, "the hangups", func() bool {
		open, seen := 0, 0
		nodetest.OnSessions(s.t, s.nd, func(ses *session.Session) {
			if open++; ses.State().Ended || ses.State().Shut {
				seen++
			}
		})
		return seen == s.ended || open == 1 // only s.other is left
	})
	backdate(2 * time.Hour)
	s.waiting()
}

// end empties the window, and waits for all pipelines.
func (s *surge) end() {
	s.onLoop(func(*session.Manager) { s.release() })
	nodetest.WaitFor(s.t, "the window to empty", func() (empty bool) {
		s.onLoop(func(mgr *session.Manager) {
			inFlight, waiting := mgr.Surge()
			empty = inFlight == 0 && waiting == 0
		})
		return empty
	})
}

func (s *surge) awaitWrites(name string) {
	nodetest.WaitFor(s.t, "all writes of "+name, func() bool {
		return s.other.Do("GET "+nodetest.KeyOn(0, 2, name)) == fmt.Sprint("$1|", surgeDepth, "|")
	})
}

func resetConn(c *net.TCPConn) error {
	if err := c.SetLinger(0); err != nil {
		return err
	}
	return c.Close()
}

// TestSurge checks that pipelined scripts wait for their turn, but single commands do not.
func TestSurge(t *testing.T) {
	s := startSurge(t)
	patient := s.send("patient")
	s.other.Send(surgeScript("single"))
	s.other.WantReply(":1|")
	s.other.Want("GET "+nodetest.KeyOn(0, 2, "patient"), "$-1|")
	s.end()
	for i := range surgeDepth {
		patient.WantReply(fmt.Sprint(":", i+1, "|"))
	}
}

func TestSurgeDropsAbandonedPipelines(t *testing.T) {
	s := startSurge(t)
	s.hangUp(time.Hour, resetConn, s.crowd("c")...)
	nodetest.WaitFor(t, "the pipelines to be dropped", func() bool { return s.waiting() == 0 })
	s.end()
	s.other.Want("GET "+nodetest.KeyOn(0, 2, "c0"), "$-1|")
}

// TestSurgeProbesClosedClients checks that only one script runs to find out that a client has closed, not half-closed.
func TestSurgeProbesClosedClients(t *testing.T) {
	s := startSurge(t)
	s.hangUp(time.Hour, (*net.TCPConn).Close, s.crowd("c")...)
	s.onLoop(func(mgr *session.Manager) { mgr.GiveOneTurn() })
	key := nodetest.KeyOn(0, 2, "c0")
	nodetest.WaitFor(t, "the probe", func() bool { return s.other.Do("GET "+key) != "$-1|" })
	nodetest.WaitFor(t, "the pipeline to be dropped", func() (dropped bool) {
		s.onLoop(func(mgr *session.Manager) {
			mgr.CheckTurns()
			dropped = mgr.AddBacklogs(0) == session.SurgeBacklogs+session.SparedPipelines
		})
		return dropped
	})
	s.end()
	s.other.Want("GET "+key, "$1|1|")
	s.awaitWrites("c1")
}

// TestSurgeKeepsHalfClosedPipelines has clients that look as if they had timed out, but still read.
func TestSurgeKeepsHalfClosedPipelines(t *testing.T) {
	s := startSurge(t)
	clients := s.crowd("c")
	s.hangUp(time.Hour, (*net.TCPConn).CloseWrite, clients...)
	s.end()
	for _, c := range clients {
		for i := range surgeDepth {
			c.WantReply(fmt.Sprint(":", i+1, "|"))
		}
	}
}

// TestSurgeKeepsUnreadPipelines has clients that never read, and each lack one condition for being dropped.
func TestSurgeKeepsUnreadPipelines(t *testing.T) {
	for name, leave := range map[string]func(s *surge){
		"closes at once": func(s *surge) { s.hangUp(-time.Hour, resetConn, s.crowd("c")...) },
		"few leave":      func(s *surge) { s.hangUp(time.Hour, resetConn, s.send("c0"), s.send("c1")) },
		"a later write has run": func(s *surge) {
			key := nodetest.KeyOn(0, 2, "later")
			clients := s.crowd("c", nodetest.Cmd("INCR "+key))
			nodetest.WaitFor(s.t, "the later writes", func() bool {
				return s.other.Do("GET "+key) == fmt.Sprint("$1|", len(clients), "|")
			})
			s.hangUp(time.Hour, resetConn, clients...)
		},
		"replies are off": func(s *surge) {
			s.prefix = nodetest.Cmd("CLIENT REPLY OFF")
			s.hangUp(time.Hour, resetConn, s.crowd("c")...)
		},
		"few pipelines": func(s *surge) {
			s.hangUp(time.Hour, resetConn, s.send("first")) // it keeps the others waiting
			clients := s.crowd("c")
			s.onLoop(func(mgr *session.Manager) { mgr.AddBacklogs(-session.SurgeBacklogs) })
			s.hangUp(time.Hour, resetConn, clients...)
			s.onLoop(func(mgr *session.Manager) { mgr.AddBacklogs(session.SurgeBacklogs) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := startSurge(t)
			leave(s)
			s.end()
			s.awaitWrites("c0")
		})
	}
}
