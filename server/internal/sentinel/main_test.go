package sentinel

import (
	"bufio"
	"context"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/command/acl"
)

func TestMain(m *testing.M) { testenv.RunAndCheckLeaks(m) }

// fakeCluster has the nodes a, b and c, of which a is the local one.
type fakeCluster struct {
	topology    atomic.Pointer[Topology]
	leaseEnded  atomic.Pointer[time.Time]
	unreachable atomic.Pointer[string]
	probes      atomic.Int64
	disconnects atomic.Int64
	users       atomic.Pointer[acl.Users]
}

// set makes one node the master of all clients, and marks the nodes in down.
func (f *fakeCluster) set(master, down string) {
	var nodes []*Node
	for i, id := range []string{"a", "b", "c"} {
		nodes = append(nodes, &Node{
			ID: id, Host: "host-" + id, Client: Ports{7000 + i, 7100 + i}, Sentinel: Ports{26000 + i, 26100 + i}, Down: strings.Contains(down, id),
		})
	}
	t := &Topology{Self: nodes[0], Others: nodes[1:]}
	for b := range t.Masters {
		t.Masters[b] = t.find(master)
	}
	f.topology.Store(t)
}

// appRules are like those that Redis's manual suggests for the clients of a Sentinel.
const appRules = "on >pw resetchannels &+switch-master -@all +@connection -@dangerous +subscribe +psubscribe +acl|whoami +sentinel|replicas"

// setUser gives the cluster the user app.
func (f *fakeCluster) setUser(tb testing.TB, rules string) {
	tb.Helper()
	app, err := acl.Parser{}.Decode("app", rules)
	if err != nil {
		tb.Fatal(err)
	}
	f.users.Store(acl.FromPassword("data").With(app))
}

func (f *fakeCluster) Topology() *Topology { return f.topology.Load() }
func (f *fakeCluster) Use(uint8)           {}

func (f *fakeCluster) Unleased() time.Duration {
	if ended := f.leaseEnded.Load(); ended != nil {
		return time.Since(*ended) + 1
	}
	return 0
}

func (f *fakeCluster) Probe(_ context.Context, id string) bool {
	f.probes.Add(1)
	bad := f.unreachable.Load()
	return bad == nil || *bad != id
}

// start returns a server whose master is b.
func start(tb testing.TB, password string) (*Server, *fakeCluster) {
	tb.Helper()
	f := new(fakeCluster)
	f.set("b", "")
	f.setUser(tb, appRules)
	s := New(Options{
		Cluster: f, Names: []string{"mymaster"}, NodeTimeout: time.Second, Log: slog.New(slog.DiscardHandler),
		Users: f.users.Load, ACLLog: acl.NewLog(), ReplaceLoopback: true,
		DisconnectClients: func(string) { f.disconnects.Add(1) },
		Settings:          func() Settings { return Settings{Password: password, MaxClients: 3, Hold: 5 * time.Second} },
	})
	tb.Cleanup(s.Close)
	return s, f
}

type testClient struct {
	t  *testing.T
	nc net.Conn
	r  *bufio.Reader
}

// connect returns a client on an unbuffered pipe, which also works in virtual time.
func connect(t *testing.T, s *Server, isTLS bool) *testClient {
	t.Helper()
	near, far := net.Pipe()
	t.Cleanup(func() { near.Close() })
	s.admit(far, isTLS)
	return &testClient{t, near, bufio.NewReader(near)}
}

func (c *testClient) send(line string) {
	c.t.Helper()
	if _, err := io.WriteString(c.nc, line+"\r\n"); err != nil {
		c.t.Fatal(err)
	}
}

func (c *testClient) raw() string {
	c.t.Helper()
	reply, err := oracle.ReadReply(c.r, nil)
	if err != nil {
		c.t.Fatal(err)
	}
	return string(reply)
}

// expect checks that the next reply contains want, with spaces for line ends and without the lengths of strings.
func (c *testClient) expect(want string) {
	c.t.Helper()
	var words []string
	for word := range strings.FieldsSeq(c.raw()) {
		if word[0] != '$' {
			words = append(words, word)
		}
	}
	if got := strings.Join(words, " "); !strings.Contains(got, want) {
		c.t.Fatalf("got %q, want %q", got, want)
	}
}

func (c *testClient) want(line, reply string) {
	c.t.Helper()
	c.send(line)
	c.expect(reply)
}

func (c *testClient) expectClosed() {
	c.t.Helper()
	if rest, err := io.ReadAll(c.r); err != nil || len(rest) > 0 {
		c.t.Fatalf("got %q, %v before the end", rest, err)
	}
}
