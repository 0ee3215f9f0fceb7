package migration

import (
	"bufio"
	"net"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/node"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// fakeTarget is the other end of a migration, which the test answers step by step.
type fakeTarget struct{ *nodetest.Client }

// begin sends a MIGRATE, and returns its target after SELECT.
func begin(t *testing.T, c *nodetest.Client, rest string) fakeTarget {
	t.Helper()
	l := listen(t)
	c.Send(migrate(l.Addr().String(), rest))
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	f := fakeTarget{&nodetest.Client{TB: t, Conn: conn, Reader: bufio.NewReader(conn)}}
	f.expect("SELECT")
	f.ack()
	return f
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func (f fakeTarget) expect(text string) {
	f.TB.Helper()
	if got := f.Reply(); !strings.Contains(got, text) {
		f.TB.Fatalf("the target got %q, want %q in it", got, text)
	}
}

func (f fakeTarget) ack() { f.Send("+OK\r\n") }

const (
	changed = "-TRYAGAIN key 'k' changed during MIGRATE and was not transferred|"
	ioError = "-IOERR error or timeout reading to target instance|"
)

func TestConcurrentWrite(t *testing.T) {
	nodetest.Raced(t)
	for _, nd := range nodetest.StartReplicated(t) {
		c, other := nd.Client(t), nd.Client(t)
		for _, tc := range []struct{ write, reply, left string }{
			{"SET k second", changed, "$6|second|"},
			{"EXPIRE k 5000", changed, "$5|first|"},
			{"DEL k", changed, "$-1|"},
			{"SET {k}neighbour 1", "+OK|", "$-1|"},
		} {
			c.Want("SET k first", "+OK|")
			f := begin(t, c, "k 1 60000")
			c.Send(nodetest.Cmd("GET k")) // must not overtake
			f.expect("first")
			other.Do(tc.write)
			f.ack()
			c.WantReply(tc.reply)
			c.WantReply(tc.left)
		}

		// REPLACE sends the key up to five times.
		for writes, replies := range map[int][2]string{4: {"+OK|", ":0|"}, 5: {changed, ":1|"}} {
			c.Want("SET k value", "+OK|")
			f := begin(t, c, "k 1 60000 REPLACE")
			for i := range 5 {
				ack := "+OK\r\n"
				if i > 0 {
					f.expect("ASKING")
					f.expect("WATCH")
					f.expect("MULTI")
					f.Send(ack + ack + ack)
				}
				if f.expect("value" + strings.Repeat("+", i)); i < writes {
					other.Do("APPEND k +")
				}
				if i > 0 {
					f.expect("EXEC")
					ack = "+QUEUED\r\n*1\r\n" + ack
				}
				f.Send(ack)
			}
			c.WantReply(replies[0])
			c.Want("EXISTS k", replies[1])
		}
	}
}

// Redis's WATCH overlooks most of these writes, but a migration must not.
func TestConcurrentGroupChange(t *testing.T) {
	nd := nodetest.StartReplicated(t)[0]
	c, other := nd.Client(t), nd.Client(t)
	for _, write := range []string{
		"XACK k g 1-1", "XNACK k g FAIL IDS 1 1-1", "XCLAIM k g other 0 1-1", "XREADGROUP GROUP g c STREAMS k >",
		"XGROUP CREATE k other 0", "XCFGSET k IDMP-MAXSIZE 5", "XIDMPRECORD k p i 1-1",
	} {
		for _, line := range []string{"DEL k", "XADD k 1-1 f v", "XGROUP CREATE k g 0", "XREADGROUP GROUP g c STREAMS k >", "XADD k 2-1 f v"} {
			c.Do(line)
		}
		f := begin(t, c, "k 1 60000")
		f.expect("RESTORE")
		other.Do(write)
		f.ack()
		if got := c.Reply(); got != changed {
			t.Errorf("after %s: %s", write, got)
		}
	}
}

func TestFailover(t *testing.T) {
	nodetest.Raced(t)
	for _, tc := range []struct{ meanwhile, reply, left string }{{"GET k", "+OK|", "$-1|"}, {"SET k new", changed, "$3|new|"}} {
		primary, replica := nodetest.StartWithReplica(t, nodetest.DefaultSettings(), "k")
		c := replica.Client(t)
		c.Want("SET k first", "+OK|")
		f := begin(t, c, "k 1 60000")
		f.expect("first")
		primary.Client(t).Do(tc.meanwhile)
		nodetest.ChangeMap([]*nodetest.Node{primary, replica}, func(m *ring.Map) { nodetest.SetReplica(m, nodetest.SlotOf("k"), 1, 0) })
		f.ack()
		c.WantReply(tc.reply)
		c.Want("GET k", tc.left)
	}
}

// Only the acknowledged key is deleted, whatever follows.
func TestBadTarget(t *testing.T) {
	c := nodetest.Start(t, 3, 1)[0].Client(t)
	for _, bad := range []string{"", "+OK", "+QUEUED\r\n", ":1\r\n", "$2\r\nOK\r\n", "$9999999999\r\n", "*9999999999\r\n", "-" + strings.Repeat("x", 5000) + "\r\n"} {
		c.Want("MSET a first b second", "+OK|")
		f := begin(t, c, `"" 1 60000 KEYS a b`)
		f.expect("first")
		f.expect("second")
		f.Send("+OK\r\n" + bad)
		f.Conn.Close()
		c.WantReply(ioError)
		c.Want("MGET a b", "*2|$-1|$6|second|")
	}
	want(c, migrate(listen(t).Addr().String(), "b 0 20"), "-IOERR error or timeout ")
	want(c, migrate("127.0.0.1:99999", "b 0 20"), "-IOERR error or timeout connecting to the client|")
	c.Want("GET b", "$6|second|")
}

// Hanging calls are limited in number, delay no other command, and end with their client or the node.
func TestHangingTargets(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c := nd.Client(t)
	c.Want("SET k value", "+OK|")
	var id string
	for range 64 {
		stuck := nd.Client(t)
		id = strings.Trim(stuck.Do("CLIENT ID"), ":|")
		begin(t, stuck, "k 1 9000000000000000000").expect("value")
	}
	want(c, migrate(addrOf(c), "k 1 10"), "-TRYAGAIN too many MIGRATE")
	c.Want("APPEND k +", ":6|")
	c.Want("CLIENT KILL ID "+id, ":1|")
	want(c, migrate(addrOf(c), "k 1 60000"), "+OK|")
	nd.Close()
}

func TestSameCluster(t *testing.T) {
	nodes := nodetest.StartReplicated(t)
	nodes[1].ChangeSettings(func(s *node.Settings) { s.Standalone = true })
	for _, from := range nodes {
		for _, to := range nodes {
			c, target := from.Client(t), to.Client(t)
			c.Want("SET k v", "+OK|")
			want(c, migrate(addrOf(target), "k 0 60000"), "-ERR Target instance replied with error: BUSYKEY")
			want(c, migrate(addrOf(target), "k 0 60000 REPLACE"), changed)
			want(c, migrate(addrOf(target), "k 1 60000"), "+OK|")
			c.Want("EXISTS k", ":0|")
			target.Want("SELECT 1", "+OK|")
			target.Want("GETDEL k", "$1|v|")
		}
	}
}

func TestRefusedInMultiAndScripts(t *testing.T) {
	c := nodetest.Start(t, 1, 1)[0].Client(t)
	c.Want("MULTI", "+OK|")
	want(c, migrate(addrOf(c), "k 1 1"), "-ERR Command not allowed inside a transaction|")
	want(c, nodetest.Cmd("EXEC"), "-EXECABORT")
	want(c, nodetest.Eval("return redis.call('migrate', '', 0, 'k', 1, 1)"), "-ERR This Redis command is not allowed from script")
}

func TestMonitorHidesPassword(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	monitor, c := nd.Monitor(t), nd.Client(t)
	want(c, migrate(addrOf(c), "k 1 1 TYPO AUTH hunter2"), "-ERR syntax error|")
	if line := monitor.Reply(); !strings.HasSuffix(line, `"AUTH" "(redacted)"|`) {
		t.Errorf("MONITOR shows %s", line)
	}
}

func TestKeysLeaveAFullNode(t *testing.T) {
	nd := nodetest.Start(t, 1, 1)[0]
	c := nd.Client(t)
	c.Want("SET k value", "+OK|")
	nd.ChangeSettings(func(s *node.Settings) { s.MaxMemory, s.Policy = 1, "noeviction" })
	want(c, nodetest.Cmd("SET other 1"), "-OOM")
	f := begin(t, c, "k 0 60000")
	f.expect("value")
	f.ack()
	c.WantReply("+OK|")
	c.Want("DBSIZE", ":0|")
}
