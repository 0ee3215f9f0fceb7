package clustertest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

const notifySetting = "notify-keyspace-events"

// expect reads the given events, each written as "name key". Only the order within a key is checked.
func (e eventListener) expect(after string, events ...string) {
	e.t.Helper()
	want, got := slices.Clone(events), []string{}
	for range events {
		m, err := e.next()
		if err != nil {
			e.t.Fatalf("%s: %v; so far %.20q of %.20q", after, err, got, want)
		}
		name, key := m.event()
		got = append(got, name+" "+key)
	}
	for _, list := range [][]string{want, got} {
		slices.SortStableFunc(list, func(a, b string) int { return strings.Compare(a[strings.Index(a, " "):], b[strings.Index(b, " "):]) })
	}
	if !slices.Equal(want, got) {
		e.t.Fatalf("%s: events %.40q, want %.40q", after, got, want)
	}
}

// expectSets sets keys on all nodes and expects only their events, which exposes any earlier surplus event.
func (e eventListener) expectSets(after string, cl *redis.Client) {
	e.t.Helper()
	pairs, events := []any{"MSET"}, []string{}
	for i := range 50 {
		key := "probe" + strconv.Itoa(i)
		pairs, events = append(pairs, key, 1), append(events, "set "+key)
	}
	mustDo(e.t, cl, pairs...)
	e.expect(after, events...)
}

func anyWords(line string) (args []any) {
	for word := range strings.FieldsSeq(line) {
		args = append(args, word)
	}
	return args
}

// TestEventsOfCommands covers the events that cannot be compared with Redis 7.0.
func TestEventsOfCommands(t *testing.T) {
	parallel(t)
	for _, nodes := range []int{1, 3} {
		c := Start(t, Options{Nodes: nodes, Args: []string{"--" + notifySetting, "EAn"}})
		c.WaitBalanced()
		cl, e := c.Nodes[0].Client(), listenForEvents(t, c.Nodes[nodes-1].Addr(), "__keyevent@0__:*")
		large := anyWords("SADD large")
		for i := range 20_000 { // large enough for commands to be offloaded
			large = append(large, i)
		}
		mustDo(t, cl, large...)
		e.expect("SADD", "new large", "sadd large")
		for _, step := range [][2]string{
			{"HSET h a 1 b 2 c 3 d 4", "new h, hset h"},
			{"HEXPIRE h 1000 FIELDS 2 a b", "hexpire h"},
			{"HPERSIST h FIELDS 2 a b", "hpersist h"},
			{"HPERSIST h FIELDS 1 a", ""},
			{"HGETEX h EX 1000 FIELDS 1 a", "hexpire h"},
			{"HGETEX h PERSIST FIELDS 1 a", "hpersist h"},
			{"HEXPIREAT h 1 FIELDS 1 a", "hdel h"},
			{"HGETDEL h FIELDS 1 b", "hdel h"},
			{"HPEXPIRE h 1 FIELDS 1 c", "hexpire h, hexpired h"},
			{"HSETEX h PX 1 FIELDS 1 d 5", "hset h, hexpire h, hexpired h, del h"},
			{"SET brief 1 PX 1", "new brief, set brief, expire brief, expired brief"},
			{"SADD s a b c", "new s, sadd s"},
			{"SPOP s", "spop s"},
			{"SPOP s 0", ""},
			{"SPOP s 5", "spop s, del s"},
			{"XADD x 1-1 a 1", "new x, xadd x"},
			{"XSETID x 5-5", "xsetid x"},
			{"SUNIONSTORE {large}u large large", "new {large}u, sunionstore {large}u"},
			{"SUNIONSTORE u large {large}u", "new u, sunionstore u"},
			{"ZUNIONSTORE {large}u 2 large u", "zunionstore {large}u"},
			{"SORT large STORE {large}u", "sortstore {large}u"},
			{"COPY large {large}u REPLACE", "new {large}u, copy_to {large}u"},
			{"RENAME large b", "rename_from large, new b, rename_to b"},
			{"FLUSHALL", ""},
		} {
			mustDo(t, cl, anyWords(step[0])...)
			e.expect(step[0], strings.FieldsFunc(strings.ReplaceAll(step[1], ", ", ","), func(r rune) bool { return r == ',' })...)
		}

		// Lazy expiry: the key is already expired when it is set.
		mustDo(t, cl, "EVAL", "redis.call('SET', KEYS[1], 1, 'PXAT', 1) redis.call('GET', KEYS[1]) return redis.call('SETNX', KEYS[1], 2)", 1, "k")
		e.expect("a read", "new k", "set k", "expire k", "expired k", "new k", "set k")

		// A long-running script is rolled back and rerun off the event loop, without duplicate events.
		mustDo(t, cl, "EVAL", "redis.call('INCR', KEYS[1]) for i = 1, 3e6 do end return redis.call('INCR', KEYS[1])", 1, "n")
		e.expect("a long script", "new n", "incrby n", "incrby n")

		for _, step := range [][3]string{
			{"BLPOP l 0", "RPUSH l a", "new l,rpush l,lpop l,del l"},
			{"BRPOP a b l 0", "RPUSH l a", "new l,rpush l,rpop l,del l"},
			{"BLMOVE l b LEFT LEFT 0", "RPUSH l a", "new l,rpush l,new b,lpush b,lpop l,del l"},
			{"BZPOPMAX z 0", "ZADD z 1 a", "new z,zadd z,zpopmax z,del z"},
		} {
			served := make(chan error, 1)
			go func() { served <- c.Nodes[0].Client().Do(t.Context(), anyWords(step[0])...).Err() }()
			Eventually(t, readyTimeout, "a client that waits", func() bool { return strings.Contains(cl.ClientList(t.Context()).Val(), " flags=b ") })
			mustDo(t, cl, anyWords(step[1])...)
			if err := <-served; err != nil {
				t.Fatal(err)
			}
			e.expect(step[0], strings.Split(step[2], ",")...)
		}

		// The internal lookups of cross-node commands must not emit keymiss.
		mustDo(t, cl, "CONFIG", "SET", notifySetting, "Em$")
		for _, line := range []string{"RENAME u v", "LMOVE u v LEFT LEFT", "SMOVE u v a", "LMPOP 3 u v w LEFT", "OBJECT ENCODING u", "COPY u v", "MSETNX u 1 v 1 w 1"} {
			cl.Do(t.Context(), anyWords(line)...)
		}
		e.expect("keys that are not there", "keymiss u", "set u", "set v", "set w")
		e.expectSets("the end", cl)
	}
}

// Each evicted key produces exactly one event.
func TestEventsOfEviction(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Args: []string{"--" + notifySetting, "Ee$", "--maxmemory", "8mb", "--maxmemory-policy", "allkeys-lru"}})
	c.WaitBalanced()
	cl, e := c.Nodes[0].Client(), listenForEvents(t, c.Nodes[1].Addr(), "__keyevent@0__:evicted")
	const keys = 2000
	for i := range keys {
		mustDo(t, cl, "SET", i, strings.Repeat("v", 10_000))
	}
	for _, n := range c.Nodes {
		mustDo(t, n.Client(), "CONFIG", "SET", "maxmemory", 0)
	}
	var events []string
	for i := range keys {
		if mustDo(t, cl, "EXISTS", i) == int64(0) {
			events = append(events, fmt.Sprint("evicted ", i))
		}
	}
	if len(events) == 0 {
		t.Fatal("nothing was evicted")
	}
	e.expect("eviction", events...)
}

// Replication and handoffs emit no events, and a new primary emits each event of its keys once.
func TestEventsWhileSlotsMove(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout}})
	c.WaitBalanced()
	cl := c.Nodes[0].Client()
	const keys = 300
	for i := range keys {
		mustDo(t, cl, "RPUSH", fmt.Sprint("list", i), "a")
		mustDo(t, cl, "SET", fmt.Sprint("probe", i), "a")
	}
	mustDo(t, cl, "CONFIG", "SET", notifySetting, "EAmn")
	e := listenForEvents(t, c.Nodes[0].Addr(), "__keyevent@0__:*")

	c.Add()
	c.WaitStatus(c.Nodes[0], "four nodes", func(s *Status) bool { return len(s.Nodes) == 4 })
	c.WaitHealthy()
	if out, err := cachectl(t, c.Nodes[0], "rebalance", "--wait"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	e.expectSets("a rebalance", cl)

	c.WaitHealthy()
	c.Nodes[1].Kill()
	e.expectSets("a failover", cl)
	var events []string
	for i := range keys {
		key := fmt.Sprint("list", i)
		mustDo(t, cl, "PEXPIRE", key, 100)
		events = append(events, "expire "+key, "expired "+key)
	}
	e.expect("expiry after a failover", events...)
	e.expectSets("the end", cl)
}

// notify-keyspace-events is a cluster-wide setting.
func TestEventsSetting(t *testing.T) {
	parallel(t)
	c := Start(t, Options{Args: []string{"--node-timeout", FailoverTimeout}})
	c.WaitBalanced()
	has := func(n *Node, want string) bool {
		cl := n.Client()
		defer cl.Close()
		got, found := cl.ConfigGet(t.Context(), notifySetting).Val()[notifySetting]
		return found && got == want
	}
	allGet := func(want string) {
		t.Helper()
		for _, n := range c.Nodes {
			Eventually(t, readyTimeout, fmt.Sprintf("%q at %s", want, n.Addr()), func() bool { return has(n, want) })
		}
	}
	e := listenForEvents(t, c.Nodes[0].Addr(), "__key*")
	for i, set := range [][2]string{{"KEA", "AKE"}, {"", ""}, {"E$", "$E"}} {
		mustDo(t, c.Nodes[i].Client(), "CONFIG", "SET", notifySetting, set[0])
		for _, n := range c.Nodes {
			if !has(n, set[1]) {
				t.Errorf("CONFIG SET has returned, and %s lacks %q", n.Addr(), set[1])
			}
		}
	}
	e.expectSets("CONFIG SET", c.Nodes[1].Client())
	for _, wrong := range [][]any{{notifySetting, "Q"}, {notifySetting, "Kg", "maxmemory", "much"}} {
		if err := c.Nodes[0].Client().Do(t.Context(), append(anyWords("CONFIG SET"), wrong...)...).Err(); err == nil || !has(c.Nodes[0], "$E") {
			t.Errorf("CONFIG SET %v: %v", wrong, err)
		}
	}

	c.Nodes[2].Kill()
	Eventually(t, readyTimeout, "CONFIG SET without one node", func() bool { return c.Nodes[0].Client().ConfigSet(t.Context(), notifySetting, "K$").Err() == nil })
	c.Nodes[2].Start()
	c.Add("--"+notifySetting, "Ex") // one node's flag does not override the cluster
	allGet("$K")
	c.WaitHealthy()
	e.expectSets("a restart and a new node", c.Nodes[2].Client())

	restart := func(args ...string) {
		for _, n := range c.Nodes {
			n.Kill()
		}
		for _, n := range c.Nodes {
			n.Start(args...)
		}
	}
	restart()
	allGet("$K")
	restart("--"+notifySetting, "Ex")
	allGet("xE")
}
