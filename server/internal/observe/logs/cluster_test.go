package logs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// state selects how a test node responds to RPCs.
type state int

const (
	up    state = iota
	dead        // refuses connections, but is not yet marked down
	down        // marked down by the leader
	hung        // never replies
	older       // runs a version without these RPCs
)

// cluster is a set of nodes with an in-memory RPC transport.
type cluster struct {
	t  testing.TB
	mu sync.Mutex // guards what follows, and the state of each node

	nodes []*testNode
	calls int
	bytes int // total size of all requests
}

type testNode struct {
	rpc.Member
	state    state
	registry *rpc.Registry
	service  *Service
	log      *slog.Logger
}

func newCluster(t testing.TB, nodes int) *cluster {
	c := &cluster{t: t}
	for i := range nodes {
		id := ring.NodeID(strings.Repeat(string(rune('a'+i)), 40))
		c.nodes = append(c.nodes, &testNode{Member: rpc.Member{ID: id, Addr: fmt.Sprint("host:", 7000+i)}, state: dead})
	}
	for i := range nodes {
		c.start(i)
	}
	return c
}

// start begins a new run of a node.
func (c *cluster) start(i int) {
	n, buf, joined := c.nodes[i], NewBuffer(), make(chan struct{})
	s := rpc.NewRegistry(n.Member, c)
	service := NewService(buf, s, joined)
	c.mu.Lock()
	n.state, n.registry, n.service, n.log = up, s, service, slog.New(buf.Handler(slog.LevelDebug))
	c.mu.Unlock()
	close(joined)
	c.t.Cleanup(service.Close)
}

// set changes node i's state. A dead or down node stops without flushing.
func (c *cluster) set(i int, s state) {
	if s == dead || s == down {
		c.nodes[i].service.cancel()
		c.nodes[i].service.wg.Wait()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nodes[i].state = s
}

func (c *cluster) traffic() (calls, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls, c.bytes
}

func (c *cluster) Members() (members []rpc.Member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.nodes {
		members = append(members, rpc.Member{ID: n.ID, Addr: n.Addr, Down: n.state == down})
	}
	return members
}

func (c *cluster) Ask(ctx context.Context, to ring.NodeID, q *rpc.TopicRequest) (*rpc.TopicReply, error) {
	c.mu.Lock()
	n := *c.nodes[to[0]-'a']
	c.calls++
	c.bytes += len(q.Body)
	c.mu.Unlock()
	switch n.state {
	case up:
		return n.registry.Answer(ctx, "", q)
	case hung:
		<-ctx.Done()
		return nil, ctx.Err()
	case older:
		return nil, rpc.ErrOlderVersion
	}
	return nil, errors.New("connection refused")
}

// view asks a node for the view, through JSON as a client does.
func (c *cluster) view(at int, q Query) *View {
	c.t.Helper()
	query, _ := json.Marshal(q)
	text, err := c.nodes[at].registry.View(context.Background(), viewName, query)
	if err != nil {
		c.t.Fatal(err)
	}
	if strings.Contains(string(text), "null") {
		c.t.Errorf("a list is null: %s", text)
	}
	v := new(View)
	if err := json.Unmarshal(text, v); err != nil {
		c.t.Fatal(err)
	}
	return v
}

// all reads every line after q's cursor, fetching each page from a different live node.
func (c *cluster) all(q Query) (lines []Line, cursor string) {
	c.t.Helper()
	for at := 0; ; at = (at + 1) % len(c.nodes) {
		if c.nodes[at].state != up {
			continue
		}
		v := c.view(at, q)
		lines, q.After = append(lines, v.Lines...), v.Cursor
		if !v.More {
			return lines, v.Cursor
		}
		if len(v.Lines) == 0 {
			c.t.Fatal("a view has no lines, and says that there are more")
		}
	}
}

// render joins the messages, marking each gap with the number of lost lines in parentheses.
func render(lines []Line) string {
	var words []string
	for _, l := range lines {
		if l.Lost > 0 {
			words = append(words, fmt.Sprintf("(%d)", l.Lost))
		}
		words = append(words, l.Message)
	}
	return strings.Join(words, " ")
}

func (c *cluster) want(lines []Line, want string) {
	c.t.Helper()
	if got := render(lines); got != want {
		c.t.Errorf("the log has %q, want %q", got, want)
	}
}
