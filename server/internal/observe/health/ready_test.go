package health

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// pair is a cluster of the nodes a and b. b gives these replies in turn, and then repeats the last one.
type pair struct{ replies []string }

func (*pair) Members() []rpc.Member { return []rpc.Member{{ID: "a"}, {ID: "b"}} }

func (p *pair) Ask(ctx context.Context, _ ring.NodeID, _ *rpc.TopicRequest) (*rpc.TopicReply, error) {
	reply := p.replies[0]
	if len(p.replies) > 1 {
		p.replies = p.replies[1:]
	}
	switch reply {
	case "older":
		return nil, rpc.ErrOlderVersion
	case "dead":
		return nil, errors.New("connection refused")
	case "hangs":
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return &rpc.TopicReply{Body: []byte(`{"ready":` + reply + `}`)}, nil
}

// fallback consumes b's next reply.
func (p *pair) fallback(ctx context.Context, id ring.NodeID) (bool, error) {
	reply, err := p.Ask(ctx, id, nil)
	return err == nil && strings.Contains(string(reply.Body), "true"), err
}

func TestChecker(t *testing.T) {
	dead := func(n client.NodeStatus) func(*State) {
		n.ID, n.State = "b", client.StateDown
		return func(s *State) { s.Status.Nodes[1] = n }
	}
	for name, c := range map[string]struct {
		change  func(*State)
		other   string // what b replies
		want    string
		forNode bool // the node itself does not serve
	}{
		"all is well":             {other: "true"},
		"degraded":                {change: func(s *State) { s.Degraded = true }, other: "true", forNode: true},
		"a handoff":               {change: func(s *State) { s.Status.Slots.Migrating = 1 }, other: "true"},
		"a drained node":          {change: func(s *State) { s.Status.Nodes[1].State = client.StateDraining }, other: "true"},
		"an older node":           {other: "older true"},
		"an older node that dies": {other: "older dead", want: "unresponsive nodes: 1"},
		"a starting node":         {other: "older false", want: "nodes that are not ready: 1"},
		"a restarted node":        {other: "false", want: "nodes that are not ready: 1"},
		"a dead node":             {other: "dead", want: "unresponsive nodes: 1"},
		"a hanging node":          {other: "hangs", want: "unresponsive nodes: 1"},
		"a voter's disk":          {change: func(s *State) { s.Status.Nodes[1].Voter, s.Status.Nodes[1].Disk = true, "hangs" }, want: "a voter cannot write"},
		"a non-voter's disk":      {change: func(s *State) { s.Status.Nodes[1].Disk = "hangs" }, other: "true"},
		"a suspect node":          {change: func(s *State) { s.Status.Nodes[1].State = client.StateSuspect }, want: "nodes that are not up: 1"},
		"a restarting node":       {change: dead(client.NodeStatus{}), want: "not up: 1"},
		"a replaced node":         {change: dead(client.NodeStatus{ReplacedBy: "a"}), other: "hangs"},
		"a replaced voter":        {change: dead(client.NodeStatus{ReplacedBy: "a", Voter: true}), want: "not up: 1"},
		"a replaced replica":      {change: dead(client.NodeStatus{ReplacedBy: "a", ReplicaSlots: 1}), want: "not up: 1"},
		"a stopping node":         {change: func(s *State) { s.Leaving = 1 }, want: "nodes that are shutting down: 1"},
		"unserved":                {change: func(s *State) { s.Status.Slots.Unserved = 2 }, want: "unserved slots: 2"},
		"under-replicated":        {change: func(s *State) { s.Status.Slots.UnderReplicated = 3 }, want: "under-replicated slots: 3"},
		"without functions":       {change: func(s *State) { s.SyncingScripts = true }, want: "syncing scripts"},
		"starting":                {change: func(s *State) { s.Listening = false }, want: "is starting", forNode: true},
		"stopping":                {change: func(s *State) { s.Stopping = true }, want: "is shutting down", forNode: true},
		"removed":                 {change: func(s *State) { s.Removed = true }, want: "removed", forNode: true},
		"no member":               {change: func(s *State) { s.Self = "c" }, want: "not joined", forNode: true},
		"no lease":                {change: func(s *State) { s.Leased = false }, want: "no lease", forNode: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := State{Self: "a", Listening: true, Leased: true, Status: &client.Status{
					Nodes: []client.NodeStatus{{ID: "a", State: client.StateUp}, {ID: "b", State: client.StateUp}},
				}}
				if c.change != nil {
					c.change(&s)
				}
				b := &pair{strings.Fields(c.other)}
				checker := New(func() State { return s }, rpc.NewRegistry(rpc.Member{ID: "a"}, b), b.fallback)
				if got := strings.Join(checker.Cluster(t.Context()), "; "); !strings.Contains(got, c.want) || c.want == "" && got != "" {
					t.Errorf("got %q, want %q", got, c.want)
				}
				if got := checker.Node(); len(got) > 0 != c.forNode {
					t.Errorf("for the node alone: %q", got)
				}
			})
		})
	}
}
