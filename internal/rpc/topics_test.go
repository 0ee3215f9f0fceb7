package rpc

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// fakeCluster is an in-process Cluster. Requests to a member without a Registry hang.
type fakeCluster struct {
	members []Member
	nodes   map[ring.NodeID]*Registry
}

func (c *fakeCluster) Members() []Member { return slices.Clone(c.members) }

func (c *fakeCluster) Ask(ctx context.Context, to ring.NodeID, q *TopicRequest) (*TopicReply, error) {
	if n := c.nodes[to]; n != nil {
		return n.Answer(ctx, "asker", q)
	}
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestAskAllReportsMissingNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeCluster{
			members: []Member{{ID: "self", Down: true}, {ID: "well"}, {ID: "old"}, {ID: "hangs"}, {ID: "hangs too"}, {ID: "down", Down: true}, {ID: "talks"}},
			nodes:   map[ring.NodeID]*Registry{},
		}
		for id, text := range map[ring.NodeID]string{"self": "a", "well": "b", "old": "", "down": "c", "talks": strings.Repeat("d", MaxReplySize)} {
			w.nodes[id] = NewRegistry(Member{ID: id}, w)
			if text != "" {
				HandleTopic(w.nodes[id], "say", func(_ context.Context, _ ring.NodeID, q string) (string, error) { return q + text, nil })
			}
		}
		began := time.Now()
		all := AskAll[string](t.Context(), w.nodes["self"], "say", "?")
		if took := time.Since(began); took != AskTimeout {
			t.Errorf("two nodes that hang took %v", took)
		}
		for i, want := range []error{nil, nil, ErrOlderVersion, context.DeadlineExceeded, context.DeadlineExceeded, ErrDown, ErrTooLong} {
			if !errors.Is(all[i].Err, want) {
				t.Errorf("%s: %v, want %v", all[i].ID, all[i].Err, want)
			}
		}
		if all[0].Value != "?a" || all[1].Value != "?b" || len(Missing(all)) != 5 {
			t.Errorf("answers %q and %q; missing: %v", all[0].Value, all[1].Value, Missing(all))
		}
	})
}

func TestMembersIncludesSelfBeforeJoin(t *testing.T) {
	for _, cluster := range []Cluster{nil, &fakeCluster{}} {
		if got := NewRegistry(Member{ID: "self"}, cluster).Members(); len(got) != 1 || got[0].ID != "self" {
			t.Errorf("members: %v", got)
		}
	}
}

func newCountRegistry() *Registry {
	type query struct {
		Count int `json:"count"`
	}
	n := NewRegistry(Member{ID: "self"}, nil)
	HandleView(n, "count", func(_ context.Context, q query) (int, error) { return q.Count, nil })
	HandleTopic(n, "count", func(_ context.Context, _ ring.NodeID, q query) (int, error) { return q.Count, nil })
	return n
}

func TestView(t *testing.T) {
	n := newCountRegistry()
	for _, c := range []struct {
		name, query, want string
		err               error
	}{
		{"count", "", "0", nil},
		{"count", `{"count":3,"of a newer client":1}`, "3", nil},
		{"count", `{"count":"3"}`, "", ErrQuery},
		{"count", strings.Repeat(" ", MaxQuery+1), "", ErrQuery},
		{"other", "", "", ErrNoView},
	} {
		if got, err := n.View(t.Context(), c.name, []byte(c.query)); string(got) != c.want || !errors.Is(err, c.err) {
			t.Errorf("%s %.40q: %s, %v", c.name, c.query, got, err)
		}
	}
}

func FuzzQuestions(f *testing.F) {
	f.Add("count", []byte(`{"count":3}`))
	f.Add("count", []byte(`null`))
	n := newCountRegistry()
	f.Fuzz(func(t *testing.T, name string, body []byte) {
		view, viewErr := n.View(t.Context(), name, body)
		reply, err := n.Answer(t.Context(), "other", &TopicRequest{Topic: name, Body: body})
		if viewErr == nil && err == nil && string(view) != string(reply.Body) {
			t.Errorf("the view is %s, and the answer %s", view, reply.Body)
		}
	})
}
