package clustertest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

func clusterView[V any](t *testing.T, c *redis.Client, name, query string) (v V) {
	t.Helper()
	text, err := c.Do(t.Context(), "cluster", "view", name, query).Text()
	if err != nil || json.Unmarshal([]byte(text), &v) != nil {
		t.Fatalf("CLUSTER VIEW %s %s: %s, %v", name, query, text, err)
	}
	return v
}

type viewedKey struct {
	Key, Type     string
	Bytes, Length int64
}

type bigKeysScan struct {
	State   string
	Scanned int
	Keys    []viewedKey
}

// scanBigKeys runs a scan to its end, polling as often as the dashboard may.
func scanBigKeys(t *testing.T, c *redis.Client) bigKeysScan {
	t.Helper()
	v, deadline := clusterView[bigKeysScan](t, c, "bigkeys", `{"start":true}`), time.Now().Add(5*time.Minute)
	for tick := time.Tick(time.Second / 2); v.State != "done"; v = clusterView[bigKeysScan](t, c, "bigkeys", "{}") {
		if (<-tick).After(deadline) {
			t.Fatalf("the scan does not end: %+v", v)
		}
	}
	return v
}

func TestViews(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout}})
	c.WaitBalanced()
	t.Run("keys", func(t *testing.T) { checkKeyViews(t, c) })
	t.Run("the leader dies", func(t *testing.T) { checkViewsOfDeadLeader(t, c) })
}

func checkKeyViews(t *testing.T, c *Cluster) {
	via := c.Nodes[0].Client()
	var want []viewedKey
	for kind, add := range map[string]string{
		"string": "append KEY x", "list": "rpush KEY NUM", "set": "sadd KEY NUM", "zset": "zadd KEY 1 NUM", "hash": "hset KEY NUM v", "stream": "xadd KEY * f v",
	} {
		for _, n := range []int64{3, 1000} { // both encodings
			key, p := fmt.Sprint(kind, n), via.Pipeline()
			for i := range n {
				var args []any
				for arg := range strings.FieldsSeq(strings.NewReplacer("KEY", key, "NUM", fmt.Sprint(1e12+i)).Replace(add)) {
					args = append(args, arg)
				}
				p.Do(t.Context(), args...)
			}
			size := p.MemoryUsage(t.Context(), key)
			if _, err := p.Exec(t.Context()); err != nil {
				t.Fatal(err)
			}
			want = append(want, viewedKey{key, kind, size.Val(), n})
		}
	}
	scan := scanBigKeys(t, via)
	for _, k := range want {
		if got := clusterView[viewedKey](t, via, "key", `{"key":"`+k.Key+`"}`); got != k || !slices.Contains(scan.Keys, k) || scan.Scanned != len(want) {
			t.Errorf("want %+v; the lookup has %+v, and the scan %+v", k, got, scan)
		}
	}
	type row struct {
		Name  string
		Calls int
	}
	Eventually(t, time.Minute, "the calls of ZADD", func() bool {
		return slices.Contains(clusterView[struct{ Commands []row }](t, via, "commands", "").Commands, row{"zadd", 1003})
	})
	mustDo(t, via, "config", "set", "slowlog-log-slower-than", "0")
	mustDo(t, via, "set", "k", "private")
	for query, shown := range map[string]bool{"{}": true, `{"hide_values":true}`: false} {
		if log := fmt.Sprint(clusterView[any](t, via, "slowlog", query)); strings.Contains(log, "private") != shown {
			t.Errorf("slowlog %s: %s", query, log)
		}
	}
}

func checkViewsOfDeadLeader(t *testing.T, c *Cluster) {
	nodes := c.WaitStatus(c.Nodes[0], "a leader", func(s *Status) bool { return s.Leader != "" }).Nodes
	leader := nodes[slices.IndexFunc(nodes, func(n NodeStatus) bool { return n.Leader })].Addr
	at := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.IsAt(leader) })
	victim, via := c.Nodes[at], c.Nodes[(at+1)%len(c.Nodes)].Client()
	type series struct {
		Node    string
		Samples []struct{}
	}
	type history struct{ Nodes, Observed []series }
	type event struct{ Kind, Node string }
	hasEvents := func(via *redis.Client) bool {
		list := clusterView[struct{ Events []event }](t, via, "events", "").Events
		return slices.Contains(list, event{"down", leader}) && slices.Contains(list, event{"failover", leader})
	}
	checkHistory := func(when string) {
		if h := clusterView[history](t, via, "resources", `{"span_s":900}`); !slices.ContainsFunc(h.Observed, func(s series) bool { return s.Node == leader }) {
			t.Errorf("%s, the history of %s is gone: %+v", when, leader, h)
		}
	}
	samples := func() int { return len(clusterView[history](t, via, "resources", `{"span_s":900}`).Nodes[0].Samples) }
	before := samples()
	Eventually(t, time.Minute, "two more samples", func() bool { return samples() >= before+2 })

	victim.Kill()
	Eventually(t, time.Minute, "the events at a survivor", func() bool { return hasEvents(via) })
	checkHistory("after the crash")
	victim.Start()
	c.WaitHealthy()
	restarted := victim.Client()
	Eventually(t, time.Minute, "the events at the restarted node", func() bool { return restarted.Ping(t.Context()).Err() == nil && hasEvents(restarted) })
	checkHistory("after the restart")
}
