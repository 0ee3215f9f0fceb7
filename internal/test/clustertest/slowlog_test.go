package clustertest

import (
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/ring"
)

// connectedCluster is a three-node cluster with clients for each node.
type connectedCluster struct {
	*Cluster
	via   []*redis.Client // named "via-0" and so on
	shard []*redis.Client // at the shard ports
	keys  []string        // one per primary
}

func oneConn(name string) func(*redis.Options) {
	return func(o *redis.Options) { o.PoolSize, o.ClientName, o.Protocol = 1, name, 2 }
}

func shardAddrOf(n *Node) string {
	return net.JoinHostPort(n.host, strconv.Itoa(n.Port+config.ShardPortOffset))
}

func startConnected(t *testing.T, args ...string) *connectedCluster {
	t.Helper()
	c := &connectedCluster{Cluster: Start(t, Options{Args: append(args, "--auto-colocate", "no")})}
	c.WaitBalanced()
	for i, n := range c.Nodes {
		c.via = append(c.via, n.Client(oneConn(fmt.Sprint("via-", i))))
		c.shard = append(c.shard, n.Client(oneConn("own"), func(o *redis.Options) { o.Addr = shardAddrOf(n) }))
		for k := 0; len(c.keys) == i; k++ {
			if key := fmt.Sprint("key-", k); n.IsAt(primaryAddrOf(t.Context(), t, c.Nodes[0], int64(ring.SlotOf([]byte(key))))) {
				c.keys = append(c.keys, key)
			}
		}
	}
	return c
}

// mustDo runs a command that must not fail.
func mustDo(t *testing.T, cl *redis.Client, args ...any) any {
	t.Helper()
	reply, err := cl.Do(t.Context(), args...).Result()
	if err != nil && err != redis.Nil {
		t.Fatalf("%.200v: %v", args, err)
	}
	return reply
}

// slowEntries returns the slow log entries whose command starts with prefix, ignoring case.
func slowEntries(t *testing.T, cl *redis.Client, prefix string) []redis.SlowLog {
	t.Helper()
	all, err := cl.SlowLogGet(t.Context(), -1).Result()
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(all, func(e redis.SlowLog) bool {
		return !strings.HasPrefix(strings.ToLower(strings.Join(e.Args, " ")), strings.ToLower(prefix))
	})
}

func TestSlowLogOfCluster(t *testing.T) {
	parallel(t)
	c := startConnected(t)
	ctx, a, b := t.Context(), c.keys[1], c.keys[2]
	mustDo(t, c.via[1], "config", "set", "slowlog-log-slower-than", 0, "slowlog-max-len", 100000)
	logged := func(t *testing.T, prefix string) {
		t.Helper()
		list, clients := slowEntries(t, c.via[2], prefix), mustDo(t, c.shard[0], "client", "list").(string)
		if len(list) == 0 {
			t.Errorf("no entry for %.80q", prefix)
		}
		for _, e := range list {
			if !strings.Contains(clients, " addr="+e.ClientAddr+" ") || e.ClientName != "via-0" {
				t.Fatalf("%.80q is of %s %q, want via-0 of %s", e.Args, e.ClientAddr, e.ClientName, clients)
			}
		}
	}

	t.Run("no command is missed", func(t *testing.T) {
		const calls = 3000
		if _, err := c.via[0].Pipelined(ctx, func(p redis.Pipeliner) error {
			for i := range calls {
				p.Set(ctx, fmt.Sprint("each-", i), i, 0)
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		logged(t, "set each-")
		keys, ids, atShards := map[string]bool{}, map[int64]bool{}, 0
		for _, e := range slowEntries(t, c.via[1], "set each-") {
			keys[e.Args[1]], ids[e.ID] = true, true
		}
		for _, cl := range c.shard {
			atShards += len(slowEntries(t, cl, "set each-"))
		}
		if len(keys) != calls || len(ids) != calls || atShards != calls {
			t.Errorf("%d keys, %d ids, and %d entries at the shard ports, want %d", len(keys), len(ids), atShards, calls)
		}
	})
	t.Run("each way to run", func(t *testing.T) {
		mustDo(t, c.via[0], "slowlog", "reset") // each check reads the whole log
		big, other := "{"+a+"}big", "{"+b+"}big"
		fill := []any{"sadd", big}
		for i := range 100000 {
			fill = append(fill, fmt.Sprint("member-", i))
		}
		mustDo(t, c.via[0], fill...)
		logged(t, "sadd "+big+" member-0")
		for _, line := range []string{
			"smembers " + big, "sunion " + big + " " + big, "sunionstore " + big + "2 " + big, "sunionstore " + other + " " + big,
			"keys nothing*", "debug sleep 0.001", "ping", "blpop " + a + " 0.01", "blpop " + b + " " + a + " 0.01", "lcs " + a + " " + b,
			"eval return(1) 1 " + a, "eval return(redis.call('get',KEYS[2])) 2 " + a + " " + b, "eval for\ti=1,3e6\tdo\tend 1 " + a,
			"evalsha 00 0", "mget " + a + " " + a,
		} {
			var args []any
			for word := range strings.SplitSeq(line, " ") {
				args = append(args, word)
			}
			c.via[0].Do(ctx, args...) // failed commands are logged too
			logged(t, line)
		}
		for _, keys := range [][]string{{a, a}, {a, "{" + a + "}2"}, {b, a}} {
			if _, err := c.via[0].TxPipelined(ctx, func(p redis.Pipeliner) error {
				p.Incr(ctx, keys[0])
				return p.Decr(ctx, keys[1]).Err()
			}); err != nil {
				t.Fatal(err)
			}
		}
		logged(t, "decr "+a)
		logged(t, "decr {"+a+"}2")
		logged(t, "exec incr "+b+" decr "+a)
		mustDo(t, c.via[0], "getset", "{"+a+"}long", strings.Repeat("x", 4<<20))
		mustDo(t, c.via[0], "get", "{"+a+"}long")
		logged(t, "getset {"+a+"}long "+strings.Repeat("x", 128)+"... (4194176 more bytes)")
		logged(t, "get {"+a+"}long")
	})
	t.Run("secrets", func(t *testing.T) {
		c.via[0].Do(ctx, "auth", "user", "sesame")
		c.via[0].Do(ctx, "hello", 2, "AUTH", "user", "sesame", "setname", "via-0")
		for _, name := range []string{"requirepass", "cluster-secret", "masterauth", "tls-key-file-pass", "tls-client-key-file-pass"} {
			c.via[0].Do(ctx, "config", "set", "port", 1, name, "sesame")
			logged(t, "config set port 1 "+name+" (redacted)")
		}
		logged(t, "auth (redacted) (redacted)")
		logged(t, "hello 2 auth (redacted) (redacted) setname via-0")
		if all := fmt.Sprint(slowEntries(t, c.via[0], "")); strings.Contains(all, "sesame") {
			t.Error("the slow log shows a secret")
		}
	})
	t.Run("view", func(t *testing.T) {
		mustDo(t, c.via[0], "set", a, "<b>\xff\n")
		var v slowView
		if err := json.Unmarshal([]byte(mustDo(t, c.via[2], "cluster", "view", "slowlog", `{"count":1}`).(string)), &v); err != nil {
			t.Fatal(err)
		}
		if len(v.Entries) != 1 || v.Entries[0].Args[2] != `<b>\xff\x0a` || v.Entries[0].Node != c.Nodes[1].Addr() || v.Entries[0].ClientName != "via-0" {
			t.Errorf("%+v", v)
		}
	})
	t.Run("threshold", func(t *testing.T) {
		mustDo(t, c.via[2], "config", "set", "slowlog-log-slower-than", 100000, "slowlog-max-len", 2, "latency-monitor-threshold", 100)
		mustDo(t, c.via[0], "slowlog", "reset")
		if list := slowEntries(t, c.via[1], "set"); len(list) > 0 {
			t.Errorf("after the reset: %v", list)
		}
		for _, cl := range c.via {
			mustDo(t, cl, "debug", "sleep", 0.11)
		}
		if n := mustDo(t, c.via[0], "slowlog", "len"); n != int64(2) {
			t.Errorf("SLOWLOG LEN is %v", n)
		}
		if list := slowEntries(t, c.via[0], "debug"); len(list) == 0 || list[0].ClientName != "via-2" || list[0].Duration < 110*time.Millisecond {
			t.Errorf("%+v", list)
		}
		for _, line := range [][]any{{"latency", "latest"}, {"latency", "graph", "command"}, {"latency", "doctor"}} {
			if got := fmt.Sprint(mustDo(t, c.via[0], line...)); !strings.Contains(got, "command") {
				t.Errorf("%v: %s", line, got)
			}
		}
		mustDo(t, c.via[1], "config", "set", "latency-monitor-threshold", 0)
		if n := mustDo(t, c.via[1], "latency", "reset", "command", "nothing"); n != int64(1) || len(mustDo(t, c.shard[2], "latency", "history", "command").([]any)) > 0 {
			t.Errorf("LATENCY RESET: %v", n)
		}
	})
	t.Run("statistics", func(t *testing.T) {
		mustDo(t, c.via[0], "config", "resetstat")
		for _, key := range c.keys {
			mustDo(t, c.via[0], "set", key, "v")
			c.via[0].Do(ctx, "lpop", key)
		}
		for calls, cl := range map[string]*redis.Client{"3": c.via[2], "1": c.shard[2]} {
			info := mustDo(t, cl, "info", "commandstats", "errorstats", "latencystats").(string) + fmt.Sprint(mustDo(t, cl, "latency", "histogram", "SET", "set", "nothing"))
			for _, want := range []string{"cmdstat_set:calls=" + calls + ",", "errorstat_WRONGTYPE:count=" + calls, "latency_percentiles_usec_set:p50=", "[set [calls " + calls + " histogram_usec ["} {
				if strings.Count(info, want) != 1 {
					t.Errorf("%q is not once in %s", want, info)
				}
			}
		}
	})
	t.Run("a node hangs", func(t *testing.T) {
		c.Nodes[2].Signal(syscall.SIGSTOP)
		defer c.Nodes[2].Signal(syscall.SIGCONT)
		if info := mustDo(t, c.via[0], "info").(string); !strings.Contains(info, "errorstat_WRONGTYPE:count=1\r") {
			t.Errorf("a plain INFO is not about its node: %s", info)
		}
		var v slowView
		if err := json.Unmarshal([]byte(mustDo(t, c.via[0], "cluster", "view", "slowlog").(string)), &v); err != nil {
			t.Fatal(err)
		}
		if len(v.Entries) == 0 || !strings.Contains(fmt.Sprint(v.Missing), c.Nodes[2].Addr()) {
			t.Errorf("%+v", v)
		}
	})
}

// INFO in a script stays local, because waiting for a hung node would keep the script's slots locked. In MULTI it can
// query other nodes, because the locks have been released by then.
func TestScriptAsksNoOtherNode(t *testing.T) {
	parallel(t)
	c := startConnected(t)
	const call = "cmdstat_strlen:"
	mustDo(t, c.shard[1], "strlen", c.keys[1])
	Eventually(t, readyTimeout, "a transaction to see the call at another node", func() bool {
		tx := c.via[0].TxPipeline()
		tx.Get(t.Context(), c.keys[0])
		info := tx.Info(t.Context(), "all")
		tx.Exec(t.Context())
		return strings.Contains(info.Val(), call)
	})
	info, _ := mustDo(t, c.via[0], "eval", "return redis.call('info', 'all')", 1, c.keys[0]).(string)
	if !strings.Contains(info, "# Commandstats") || strings.Contains(info, call) {
		t.Errorf("the script has got %s", info)
	}
}

// slowView is the reply of CLUSTER VIEW SLOWLOG.
type slowView struct {
	Entries []struct {
		Args       []string
		Node       string
		ClientName string `json:"client_name"`
	}
	Missing []any
}
