package routing

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/dispatch/session"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// TestPushFollowsEarlierWrites delays a write with a slot lock, and checks that a push to any node waits for it.
func TestPushFollowsEarlierWrites(t *testing.T) {
	nodes := nodetest.Start(t, 3, 1)
	c, data := nodes[0].Client(t), nodetest.KeyOn(1, 3, "data")
	for at := range nodes {
		keys := strings.NewReplacer("$data", data, "$queue", nodetest.KeyOn(at, 3, "queue"))
		for _, pipeline := range []string{
			"SET $data 1; LPUSH $queue a",
			"RPUSH $data 1; RPUSH $queue a",
			"ZADD $data 1 a; LPUSH $queue a",
			"ZADD $data 1 a; XADD $queue * a b",
			"XADD $data * a b; ZADD $queue 1 a",
			"RPUSH $data 1; ZINCRBY $queue 1 a",
			"ZADD $data 1 a; MULTI; ZADD $queue 1 a; EXEC",
			"MULTI; ZADD $data 1 a; EXEC; ZADD $queue 1 a",
			"SET $data 1; DEL $queue; ZADD $queue 1 a",
			"MSET {$queue}x 1 $data 1; XADD $queue * a b",
			"RPUSH {$queue}x a; SET $data 1; LMOVE {$queue}x $queue LEFT LEFT",
			"SET $data 1; MULTI; LPUSH $queue a; EXEC",
			"MULTI; SET $data 1; EXEC; LPUSH $queue a",
			"SET $data 1; EVAL redis.call('lpush',KEYS[1],1) 1 $queue",
			"SET $data 1; MULTI; EVAL redis.call('lpush',KEYS[1],1) 1 $queue; EXEC",
			"EVAL redis.call('incr',KEYS[1]) 1 $data; LPUSH $queue a",
		} {
			t.Log(at, pipeline)
			nodetest.SetSlotLocked(nodes[1], data, true)
			lines := strings.Split(keys.Replace(pipeline), "; ")
			for _, line := range lines {
				c.Send(nodetest.Cmd(line))
			}
			nodetest.WaitForHeld(t, nodes[0], 0, 1)
			nodetest.WaitFor(t, "the push not to count as held", func() bool {
				return strings.Contains(nodes[0].Client(t).Do("INFO clients"), "held_requests:0")
			})
			nodes[at].Client(t).Want(keys.Replace("EXISTS $queue"), ":0|")
			nodetest.SetSlotLocked(nodes[1], data, false)
			nodes[1].OnLoops(func(l *node.LoopComponents) { l.Router.RetryHeld() })
			for range lines {
				c.Reply()
			}
			c.Want(keys.Replace("DEL $queue $data"), ":2|")
			c.Do(keys.Replace("DEL {$queue}x"))
		}
	}
}

// TestPushesToOneSlotArePipelined checks that they are all forwarded before the first is answered.
func TestPushesToOneSlotArePipelined(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	c, queue := nodes[0].Client(t), nodetest.KeyOn(1, 2, "queue")
	var p nodetest.Pipeline
	p.Add(":0|", "DEL", queue)
	p.Add(":1|", "LPUSH", queue, "a")
	p.Add("+OK|", "SET", "{"+queue+"}data", "a")
	p.AddMulti("*1|:2|", []string{"LPUSH", queue, "a"})
	p.Add(":3|", "EVAL", "return redis.call('LPUSH', KEYS[1], 1)", "1", queue)
	nodes[1].SetLease(0)
	c.Send(p.Commands...)
	nodetest.WaitForHeld(t, nodes[1], 5, 0)
	nodes[1].SetLease(1 << 62)
	for _, reply := range p.Replies {
		c.WantReply(reply)
	}
}

// TestBulkLoadsArePipelined checks that additions to many sorted sets, or many streams, do not wait for each other.
func TestBulkLoadsArePipelined(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	nodes[1].SetHold(time.Hour)
	c := nodes[0].Client(t)
	for line, reply := range map[string]string{"ZADD $key 1 a": ":1|", "ZINCRBY $key 1 a": "$1|1|", "XADD $key 1-1 a b": "$3|1-1|"} {
		nodes[1].SetLease(0)
		nodes[1].OnLoops(func(*node.LoopComponents) {}) // the next batch sees the lease
		for _, name := range []string{"a", "b", "c"} {
			c.Send(nodetest.Cmd(strings.Replace(line, "$key", nodetest.KeyOn(1, 2, line[:2]+name), 1)))
		}
		nodetest.WaitForHeld(t, nodes[1], 3, 0)
		nodes[1].SetLease(1 << 62)
		for range 3 {
			c.WantReply(reply)
		}
		nodetest.WaitForHeld(t, nodes[1], 0, 0)
	}
}

// A client may write a pipeline and close without reading. The next reply resets the connection.
func TestWaitingPushesSurviveClose(t *testing.T) {
	nodes := nodetest.Start(t, 2, 1)
	nodes[0].ChangeSettings(func(s *node.Settings) { s.Hold = time.Hour })
	other, data, queue := nodes[0].Client(t), nodetest.KeyOn(1, 2, "data"), nodetest.KeyOn(0, 2, "queue")
	for _, push := range []string{"LPUSH " + queue + " a\r\n", "MULTI\r\nLPUSH " + queue + " a\r\nEXEC\r\n"} {
		other.Do("DEL " + data + " " + queue)
		c := nodes[0].Client(t)
		nodes[1].SetLease(0)
		c.Send(strings.Repeat("PING\r\nINCR "+data+"\r\n"+push, 5))
		nodetest.WaitForHeld(t, nodes[1], 5, 0)
		c.Conn.Close()
		nodes[1].SetLease(1 << 62)
		nodetest.WaitFor(t, "all pushes", func() bool { return other.Do("LLEN "+queue) == ":5|" })
	}
}

// resetClient resets c, which is one of the node's two clients, and waits until the node has noticed.
func resetClient(t *testing.T, nd *nodetest.Node, c *nodetest.Client) {
	t.Helper()
	c.Conn.(*net.TCPConn).SetLinger(0)
	c.Conn.Close()
	nodetest.WaitFor(t, "the reset", func() (seen bool) {
		nodetest.OnSessions(t, nd, func(s *session.Session) { seen = seen || s.State().Shut })
		return seen || nd.Sessions.Clients() == 1
	})
}

// setWaited determines whether the node's clients have waited long for their pending replies.
func setWaited(t *testing.T, nd *nodetest.Node, long bool) {
	t.Helper()
	by := -time.Hour
	if long {
		by = time.Second
	}
	nodetest.OnSessions(t, nd, func(s *session.Session) { s.Backdate(by) })
}

// TestCommandsAfterReset resets a connection whose push waits, and checks which of its commands still run.
func TestCommandsAfterReset(t *testing.T) {
	data, queue := nodetest.KeyOn(1, 2, "data"), nodetest.KeyOn(0, 2, "queue")
	push, large := "LPUSH "+queue+" a\r\n", "{"+queue+"}large"
	type event func(t *testing.T, nd *nodetest.Node)
	loseLease := func(_ *testing.T, nd *nodetest.Node) { nd.SetLease(0) }
	pause := func(_ *testing.T, nd *nodetest.Node) {
		nd.OnLoops(func(l *node.LoopComponents) { l.Sessions.SetPause(command.PauseAll) })
	}
	setUsers := func(users *acl.Users) event {
		return func(t *testing.T, nd *nodetest.Node) {
			if err := nd.InstallUsers(t.Context(), users, true); err != nil {
				t.Fatal(err)
			}
		}
	}
	for name, test := range map[string]struct {
		between, length string
		kill, tracks    bool
		prompt          bool  // the client has not waited for a reply
		before, after   event // relative to the reset
	}{
		"all":           {between: "INCR " + data + "\r\n", length: ":2|"},
		"pop":           {between: "LPOP " + queue + "\r\n", length: ":1|"},
		"blocking":      {between: "BLPOP " + queue + " 0\r\n", length: ":1|"},
		"large replies": {between: "SETRANGE " + large + " 100000 a\r\nECHO parks\r\n" + strings.Repeat("GET "+large+"\r\n", 50), length: ":1|"},
		"killed":        {kill: true, length: ":0|"},
		"tracking":      {tracks: true, length: ":0|"},
		"no lease":      {before: loseLease, length: ":0|"},
		"lease lost":    {after: loseLease, length: ":0|"},
		"paused":        {after: pause, length: ":0|"},
		"user deleted":  {after: setUsers(acl.FromPassword("")), length: ":0|"},

		"prompt, no lease":   {prompt: true, before: loseLease, length: ":2|"},
		"prompt, lease lost": {prompt: true, after: loseLease, length: ":2|"},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := nodetest.WaitForBrokers(t, nodetest.Start(t, 2, 1))
			nd := nodes[0]
			app, err := acl.Parser{Commands: nd.Table().ACL()}.Apply(acl.NewUser("app"), strings.Fields("on >secret +@all ~* &*"))
			if err != nil {
				t.Fatal(err)
			}
			for _, n := range nodes {
				n.SetHold(time.Hour)
				setUsers(acl.FromPassword("").With(app))(t, n)
			}
			c, other := nd.Client(t), nd.Client(t)
			cause := func(e event) {
				if e != nil {
					e(t, nd)
					for range 2 { // the second runs in a batch that began after the change
						nd.OnLoops(func(*node.LoopComponents) {})
					}
				}
			}
			other.Want("INCR "+data, ":1|")
			c.Want("AUTH app secret", "+OK|")
			id := strings.Trim(c.Do("CLIENT ID"), ":|")
			if test.tracks {
				c.Want("CLIENT TRACKING ON", "+OK|")
			}
			nodes[1].SetLease(0)
			c.Send("PING\r\nINCR " + data + "\r\n" + push + test.between + push)
			c.WantReply("+PONG|") // a waiting push delays no earlier reply
			nodetest.WaitForHeld(t, nodes[1], 1+int64(strings.Count(test.between, data)), 0)
			setWaited(t, nd, !test.prompt)
			cause(test.before)
			resetClient(t, nd, c)
			cause(test.after)
			if test.kill {
				other.Want("CLIENT KILL ID "+id, ":1|")
			}
			nd.SetLease(1 << 62)
			nodes[1].SetLease(1 << 62)
			nodetest.WaitFor(t, "the session to end", func() bool { return nd.Sessions.Clients() == 1 })
			nd.OnLoops(func(l *node.LoopComponents) { l.Sessions.SetPause(command.NoPause) })
			other.Want("LLEN "+queue, test.length)
		})
	}
}

// A client that times out during a failover resets its connection, and writes again on another. Its abandoned writes,
// whether held, parked or still buffered, must not run after that.
func TestFailoverDropsWritesAfterReset(t *testing.T) {
	nd, links, nodes := nodetest.StartWithFakePeer(t, nodetest.DefaultSettings())
	peer := nodetest.AwaitPeer(t, nd, links, nodes[1])
	far, near := nodetest.KeyOn(1, 2, "far"), nodetest.KeyOn(0, 2, "near")
	c, other := nd.Client(t), nd.Client(t)
	other.Want("PING", "+PONG|")
	c.Send(nodetest.Cmd("SET " + far + " held"))
	peer.Expect("SET " + far + " held")
	nodes[1].Bus.Close()
	peer.Conn.Close()
	nodetest.WaitForHeld(t, nd, 1, 0)
	c.Send("SET " + far + " parked\r\nSET " + near + " old\r\n")
	nodetest.WaitForHeld(t, nd, 1, 1)
	resetClient(t, nd, c)
	other.Want("SET "+near+" new", "+OK|")
	nodetest.ChangeMap(nodes, func(m *ring.Map) {
		s := &m.Slots[nodetest.SlotOf(far)]
		s.Primary, s.Epoch = 0, m.Epoch
	})
	nodetest.WaitFor(t, "the session to end", func() bool { return nd.Sessions.Clients() == 1 })
	other.Want("MGET "+near+" "+far, "*2|$3|new|$-1|")
}
