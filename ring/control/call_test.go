package control

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

type echoRequest struct{ Text string }

func TestCalls(t *testing.T) {
	runVirtualRaced(t, func(t *testing.T) {
		nodes := form(t, 3)
		for _, x := range nodes {
			HandleCall(x.node, "echo", func(_ context.Context, from bus.Peer, req echoRequest) (string, error) {
				switch req.Text {
				case "fail":
					return "", errors.New("told to")
				case "leader only":
					if x.node.lead.Load() == nil {
						return "", x.node.notLeader()
					}
				}
				return from.NodeID[:8] + " " + req.Text, nil
			})
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*waitTimeout)
		defer cancel()
		self := string(nodes[0].node.Self())[:8]
		for _, x := range nodes { // including the caller
			got, err := Call[string](ctx, nodes[0].node, x.node.Self(), "echo", echoRequest{"hello"})
			if err != nil || got != self+" hello" {
				t.Errorf("a call returned %q, %v", got, err)
			}
		}
		var remote *rpc.RemoteError
		if _, err := Call[string](ctx, nodes[0].node, nodes[1].node.Self(), "echo", echoRequest{"fail"}); !errors.As(err, &remote) || remote.Text != "told to" {
			t.Errorf("a failing call returned %v", err)
		}
		if _, err := Call[string](ctx, nodes[0].node, nodes[1].node.Self(), "none", echoRequest{}); !errors.Is(err, rpc.ErrUnknownCall) {
			t.Errorf("an unknown call returned %v", err)
		}
		for _, x := range nodes {
			if _, err := CallLeader[string](ctx, x.node, "echo", echoRequest{"leader only"}); err != nil {
				t.Errorf("a call of the leader returned %v", err)
			}
		}
		follower := without(nodes, leading(nodes...))[0]
		other := without(nodes, follower)[0]
		if _, err := Call[string](ctx, other.node, follower.node.Self(), "echo", echoRequest{"leader only"}); !errors.Is(err, rpc.ErrNotLeader) {
			t.Errorf("a follower returned %v", err)
		}
		// A call on a dead pooled connection is retried on a new one.
		nodes[1].node.calls.CloseConns()
		if _, err := Call[string](ctx, nodes[0].node, nodes[1].node.Self(), "echo", echoRequest{"again"}); err != nil {
			t.Errorf("a call after the connection died returned %v", err)
		}
		// A non-member cannot call member-only RPCs.
		outsider := bus.Identity{ClusterID: func() string { return "" }, NodeID: string(ring.NewNodeID()), Network: testNet, Secret: testSecret}
		c := rpc.NewEndpoint(ctx, outsider, nodes[0].node.log)
		defer c.Close()
		var reply string
		if err := c.Call(ctx, nodes[0].node.cfg.Self.Bus, "", "echo", echoRequest{"x"}, &reply); !errors.As(err, &remote) {
			t.Errorf("a non-member's call returned %v", err)
		}
	})
}

func FuzzLeaseRequest(f *testing.F) {
	f.Add([]byte(`{"node":{}}`))
	f.Add([]byte(`{"report":{"links":{"ab":"cut","cd":"lossy"}}}`))
	f.Add([]byte(`{"node":{"Incarnation":3},"number":1,"term":2,"report":{"synced":{"ab":"AQI="},"incarnations":{"ab":1}}}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		var req leaseRequest
		if json.Unmarshal(body, &req) == nil && controller.ValidateReport(&req.Report) == nil {
			for _, set := range req.Report.Synced {
				if len(set) > ring.Slots/8 || set.Has(ring.Slots-1) && set.Len() == 0 {
					t.Fatalf("a set of slots of %d bytes", len(set))
				}
			}
		}
	})
}

func TestQuorumSince(t *testing.T) {
	tr := &ackTransport{}
	tr.mu.acks = map[raft.ServerID]ack{
		"b": {term: 3, sent: 10 * time.Microsecond},
		"c": {term: 3, sent: 20 * time.Microsecond},
		"d": {term: 2, sent: 30 * time.Microsecond}, // ignored: wrong term
	}
	tests := []struct {
		voters string
		want   time.Duration
	}{
		{"a b c", 20 * time.Microsecond}, // a itself and c
		{"a b c d e", 10 * time.Microsecond},
		{"a d e", -1},
		{"b c d", 10 * time.Microsecond}, // a has no vote: it needs two others
	}
	for _, tt := range tests {
		var voters []raft.ServerID
		for v := range strings.FieldsSeq(tt.voters) {
			voters = append(voters, raft.ServerID(v))
		}
		if got := tr.quorumSince(3, "a", voters); got != tt.want {
			t.Errorf("voters %s: %v, not %v", tt.voters, got, tt.want)
		}
	}
	before := Mono()
	if got := tr.quorumSince(3, "a", []raft.ServerID{"a"}); got < before {
		t.Errorf("a lone voter is its own quorum at %v, before %v", got, before)
	}
}
