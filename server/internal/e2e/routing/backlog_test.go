package routing

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// backlogRig is a node with two clients and a fake peer. The peer has the keys a, d and e, and the node has b and c.
type backlogRig struct {
	*testing.T
	nd       *nodetest.Node
	peer     *nodetest.PeerConn
	c, other *nodetest.Client
}

func newBacklogRig(t *testing.T) *backlogRig {
	t.Helper()
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	nd.SetHold(time.Hour)
	r := &backlogRig{T: t, nd: nd, peer: nodetest.AwaitPeer(t, nd, links, nodes[1]), c: nd.Client(t), other: nd.Client(t)}
	r.other.Want("PING", "+PONG|")
	return r
}

var rigKeys = strings.NewReplacer(
	"$a", nodetest.KeyOn(1, 2, "a"), "$d", nodetest.KeyOn(1, 2, "d"), "$e", nodetest.KeyOn(1, 2, "e"),
	"$b", nodetest.KeyOn(0, 2, "b"), "$c", nodetest.KeyOn(0, 2, "c"))

// send returns once the node has read the commands, which semicolons separate.
func (r *backlogRig) send(lines string) {
	r.c.SendAndWaitForRead(r.T, r.nd, strings.ReplaceAll(rigKeys.Replace(lines), "; ", "\r\n")+"\r\n")
}

func (r *backlogRig) expect(line string) bus.Header {
	r.Helper()
	return r.peer.Expect(rigKeys.Replace(line))
}

func (r *backlogRig) answer(requests ...bus.Header) {
	for _, h := range requests {
		r.peer.SendReply(h.ID, ":1\r\n")
	}
}

func (r *backlogRig) wantReplies(replies string) {
	r.Helper()
	for reply := range strings.FieldsSeq(replies) {
		r.c.WantReply(reply + "|")
	}
}

// wantNoRequest checks that another client's request is the next to reach the peer.
func (r *backlogRig) wantNoRequest() {
	r.Helper()
	r.other.Send(nodetest.Cmd(rigKeys.Replace("STRLEN $e")))
	r.answer(r.expect("STRLEN $e"))
	r.other.WantReply(":1|")
}

func TestIndependentCommandsOvertakeBacklog(t *testing.T) {
	r := newBacklogRig(t)
	r.send("INCR $a; LPUSH $d x; DEL $d; PING; INCR $e; SELECT 1; INCR $a")
	first, overtaking := r.expect("INCR $a"), r.expect("INCR $e")
	r.wantNoRequest()
	r.answer(first)
	push := r.expect("LPUSH $d x")
	r.answer(push, r.expect("DEL $d"), overtaking)
	last := r.expect("INCR $a")
	if r.answer(last); push.DB != 0 || last.DB != 1 {
		t.Errorf("the commands around SELECT use the databases %d and %d", push.DB, last.DB)
	}
	r.wantReplies(":1 :1 :1 +PONG :1 +OK :1")
}

func TestBacklogDrainsWhenSessionEnds(t *testing.T) {
	stop := func(r *backlogRig) { r.nd.OnLoops(func(l *node.LoopComponents) { l.Sessions.EndSessions() }) }
	for name, end := range map[string]func(*backlogRig){
		"QUIT":           func(r *backlogRig) { r.send("QUIT") },
		"protocol error": func(r *backlogRig) { r.send("*x") },
		"half-close":     func(r *backlogRig) { r.c.Conn.(*net.TCPConn).CloseWrite() },
		"close":          func(r *backlogRig) { r.c.Conn.Close() },
		"reset":          func(r *backlogRig) { resetClient(r.T, r.nd, r.c) },
		"error, reset":   func(r *backlogRig) { r.send("*x"); resetClient(r.T, r.nd, r.c) },
		"shutdown":       stop,
	} {
		t.Run(name, func(t *testing.T) {
			r := newBacklogRig(t)
			r.send("INCR $a; LPUSH $d x; LPUSH $e x; LPUSH $a x")
			end(r)
			for _, line := range []string{"INCR $a", "LPUSH $d x", "LPUSH $e x", "LPUSH $a x"} {
				r.answer(r.expect(line))
			}
			r.other.Conn.Close()
			nodetest.WaitFor(t, "the session to end", func() bool { return r.nd.Sessions.Clients() == 0 })
		})
	}
}

// A client that has timed out may have written newer values since. One that never waited relies on all its commands.
func TestBacklogAfterResetAndFailover(t *testing.T) {
	for timedOut, want := range map[bool]string{false: ":3|", true: ":1|"} {
		r := newBacklogRig(t)
		r.send("INCR $a; LPUSH $b x; INCR $c")
		r.expect("INCR $a")
		setWaited(t, r.nd, timedOut)
		resetClient(t, r.nd, r.c)
		nodetest.ChangeMap([]*nodetest.Node{r.nd}, func(m *ring.Map) {
			s := &m.Slots[nodetest.SlotOf(rigKeys.Replace("$a"))]
			s.Primary, s.Epoch = 0, m.Epoch
		})
		r.other.Want("PING", "+PONG|")
		r.peer.Conn.Close()
		nodetest.WaitFor(t, "the session to end", func() bool { return r.nd.Sessions.Clients() == 1 })
		r.other.Want(rigKeys.Replace("EXISTS $a $b $c"), want)
	}
}

func TestBacklogOfClosedClientOutlastsPause(t *testing.T) {
	r := newBacklogRig(t)
	r.send("INCR $a; LPUSH $d x")
	first := r.expect("INCR $a")
	setWaited(t, r.nd, false)
	resetClient(t, r.nd, r.c)
	r.nd.OnLoops(func(l *node.LoopComponents) { l.Sessions.SetPause(command.PauseWrites) })
	r.answer(first)
	nodetest.WaitFor(t, "the backlog to pause", func() (paused bool) {
		r.nd.OnLoops(func(l *node.LoopComponents) { paused = paused || l.Sessions.Paused() == 1 })
		return paused
	})
	r.nd.OnLoops(func(l *node.LoopComponents) { l.Sessions.SetPause(command.NoPause) })
	r.answer(r.expect("LPUSH $d x"))
}

// The invalidation for a client's own write directly follows the reply, and a later read is tracked again.
func TestBacklogOfTrackingClient(t *testing.T) {
	nodes := nodetest.WaitForBrokers(t, nodetest.Start(t, 2, 1))
	r := &backlogRig{T: t, nd: nodes[0], c: nodes[0].Client(t), other: nodes[0].Client(t)}
	key := rigKeys.Replace("$b")
	invalidation := fmt.Sprintf(">2|$10|invalidate|*1|$%d|%s", len(key), key)
	r.c.Do("HELLO 3")
	r.c.Want("CLIENT TRACKING ON", "+OK|")
	r.c.Want("LLEN "+key, ":0|")
	r.send("INCR $a; LPUSH $b x; PING")
	r.wantReplies(":1 :1 " + invalidation + " +PONG")
	nodetest.WaitFor(t, "the counter", func() bool { return r.nd.Count(stats.Backlogged) == 1 })
	r.c.Want("LLEN "+key, ":1|")
	r.other.Want("DEL "+key, ":1|")
	r.wantReplies(invalidation)
}

func TestBacklogRechecksPauseAndRights(t *testing.T) {
	r := newBacklogRig(t)
	r.send("INCR $a; LPUSH $b x; RPUSH $b x")
	var inFlight func() bool
	r.nd.OnLoops(func(l *node.LoopComponents) {
		l.Sessions.SetPause(command.PauseWrites)
		inFlight = l.Sessions.InFlight()
	})
	r.answer(r.expect("INCR $a"))
	nodetest.WaitFor(t, "the pause to take effect", func() (done bool) {
		r.nd.OnLoops(func(*node.LoopComponents) { done = !inFlight() })
		return done
	})
	r.other.Want(rigKeys.Replace("LLEN $b"), ":0|")

	users := acl.FromPassword("")
	user, err := acl.Parser{Commands: r.nd.Table().ACL()}.Apply(users.Default(), []string{"-lpush"})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.nd.InstallUsers(t.Context(), users.With(user), true); err != nil {
		t.Fatal(err)
	}
	r.nd.OnLoops(func(l *node.LoopComponents) { l.Sessions.SetPause(command.NoPause) })
	r.wantReplies(":1")
	if got := r.c.Reply(); !strings.HasPrefix(got, "-NOPERM ") {
		t.Errorf("LPUSH got %q", got)
	}
	r.wantReplies(":1")
}

// Under one map, the push would follow the first command on the path to their slot.
func TestBacklogWaitsAfterMapChange(t *testing.T) {
	r := newBacklogRig(t)
	r.send("INCR $a; DEL $d; LPUSH $d x")
	first, second := r.expect("INCR $a"), r.expect("DEL $d")
	nodetest.ChangeMap([]*nodetest.Node{r.nd}, func(*ring.Map) {})
	r.other.Want("PING", "+PONG|")
	r.answer(first)
	r.wantReplies(":1")
	r.wantNoRequest()
	r.answer(second)
	r.answer(r.expect("LPUSH $d x"))
	r.wantReplies(":1 :1")
}

func TestBacklogTimesOut(t *testing.T) {
	r := newBacklogRig(t)
	r.send("INCR $a; LPUSH $b x; LPUSH $c x")
	nodetest.SetSlotLocked(r.nd, rigKeys.Replace("$b"), true)
	r.answer(r.expect("INCR $a"))
	r.wantReplies(":1")
	r.nd.OnLoops(func(l *node.LoopComponents) { l.Sessions.ExpireParked(1 << 60) })
	if got := r.c.Reply(); !strings.HasPrefix(got, "-CLUSTERDOWN ") {
		t.Errorf("the push to a locked slot got %q", got)
	}
	r.wantReplies(":1")
	nodetest.SetSlotLocked(r.nd, rigKeys.Replace("$b"), false)
}

func TestBacklogBoundsUnsentReplies(t *testing.T) {
	const size, reads = 200_000, 60
	r := newBacklogRig(t)
	r.other.Do(rigKeys.Replace(fmt.Sprint("SETRANGE {$b}large ", size-1, " x")))
	r.send("INCR $a; LPUSH $b x; INCR $d" + strings.Repeat("; GET {$b}large", reads))
	first, slow := r.expect("INCR $a"), r.expect("INCR $d")
	r.answer(first)
	r.wantReplies(":1 :1")
	nodetest.OnSessions(t, r.nd, func(s *session.Session) {
		if n := s.State().ReadyBytes; n > session.MaxPendingBytes+2*size {
			t.Errorf("%d bytes of replies wait", n)
		}
	})
	r.answer(slow)
	r.wantReplies(":1")
	for range reads {
		if got := r.c.Reply(); len(got) < size {
			t.Fatalf("GET got %.50q", got)
		}
	}
}

// The replies of local entries wait at a replication barrier, where the session's buffers do not count them.
func TestBacklogBoundsRepliesAtBarriers(t *testing.T) {
	const size, reads = 200_000, 60
	r := newBacklogRig(t)
	r.other.Do(rigKeys.Replace(fmt.Sprint("SETRANGE {$b}large ", size-1, " x")))
	replica := nodetest.WithFakeReplica(t, []*nodetest.Node{r.nd}, nodetest.SlotOf(rigKeys.Replace("$b")))
	acked := replica.LastSeq.Add(1)
	r.send("INCR $a; LPUSH $b x" + strings.Repeat("; GET {$b}large", reads))
	r.answer(r.expect("INCR $a"))
	r.wantReplies(":1")
	r.nd.OnLoops(func(l *node.LoopComponents) {
		if n := l.Executor.HeldReplyBytes(); n == 0 || n > session.MaxUnread {
			t.Errorf("%d bytes of replies wait", n)
		}
	})
	replica.AckedSeq.Store(acked)
	r.nd.Ownership.WakeAll()
	r.wantReplies(":1")
	for range reads {
		if got := r.c.Reply(); len(got) < size {
			t.Fatalf("GET got %.50q", got)
		}
	}
}

// CLIENT PAUSE remembers reply positions, which must stay valid when a session frees the ring of a deep pipeline.
func TestPauseSeesEndOfDeepPipeline(t *testing.T) {
	const depth = 100
	r := newBacklogRig(t)
	r.send("INCR $a" + strings.Repeat("; INCR $a", depth-1))
	var inFlight func() bool
	r.nd.OnLoops(func(l *node.LoopComponents) { inFlight = l.Sessions.InFlight() })
	for range depth {
		r.answer(r.expect("INCR $a"))
	}
	r.wantReplies(strings.Repeat(":1 ", depth))
	r.nd.OnLoops(func(*node.LoopComponents) {
		if inFlight() {
			t.Error("answered requests count as in flight")
		}
	})
}

func TestRestOfBatchReturnsToBacklog(t *testing.T) {
	const calls = 12
	r := newBacklogRig(t)
	lines := make([]string, calls)
	for i := range lines {
		lines[i] = fmt.Sprint("FCALL f 1 $a ", i)
	}
	r.send(strings.Join(lines, "; "))
	next := 0
	// Each early cut lengthens the run of single calls.
	for _, step := range []struct{ singly, batched int }{{1, 0}, {1, 1}, {3, 6}} {
		for range step.singly {
			r.peer.SendReply(r.expect(lines[next]).ID, fmt.Sprintf(":%d\r\n", next))
			next++
		}
		h, batch := r.peer.ReadRequest()
		if got := strings.Count(batch, "FCALL"); got != calls-next {
			t.Fatalf("the batch after %d calls has %d members", next, got)
		}
		reply := fmt.Sprintf("*%d\r\n", step.batched)
		for range step.batched {
			reply += fmt.Sprintf(":%d\r\n", next)
			next++
		}
		r.peer.SendReply(h.ID, reply)
	}
	for i := range calls {
		r.wantReplies(fmt.Sprint(":", i))
	}
	nodetest.WaitFor(t, "the counters", func() bool { return r.nd.Count(stats.SentBatches) == 3 && r.nd.Count(stats.Batched) == 7 })
}
