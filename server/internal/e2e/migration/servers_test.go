package migration

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// migrate encodes a MIGRATE to addr. In rest, "" stands for the empty string.
func migrate(addr, rest string) string {
	args := strings.Fields("MIGRATE " + strings.Replace(addr, ":", " ", 1) + " " + rest)
	for i := range args {
		args[i] = strings.Trim(args[i], `"`)
	}
	return nodetest.Encode(args...)
}

func do(c *nodetest.Client, raw string) string {
	c.TB.Helper()
	c.Send(raw)
	return c.Reply()
}

func want(c *nodetest.Client, raw, prefix string) {
	c.TB.Helper()
	if got := do(c, raw); !strings.HasPrefix(got, prefix) {
		c.TB.Fatalf("%.200q: got %q, want %q", raw, got, prefix)
	}
}

func addrOf(c *nodetest.Client) string { return c.Conn.RemoteAddr().String() }

// kinds has the commands that write and read each type.
var kinds = [][2]string{
	{"SET %s text", "GET %s"},
	{"RPUSH %s a 1 b", "LRANGE %s 0 -1"},
	{"SADD %s 3 1 2", "SMEMBERS %s"},
	{"HSET %s f v g 1", "HGETALL %s"},
	{"ZADD %s 1.5 a 2 b", "ZRANGE %s 0 -1 WITHSCORES"},
	{"XADD %s 1-1 f v", "XRANGE %s - +"},
}

func redisClusterNode(t *testing.T) *nodetest.Client {
	c := nodetest.Dial(t, testenv.Redis8.Start(t, "--cluster-enabled", "yes", "--cluster-port", strconv.Itoa(testenv.FreePort(t))))
	c.Want("CLUSTER ADDSLOTSRANGE 0 16383", "+OK|")
	nodetest.WaitFor(t, "the cluster", func() bool { return strings.Contains(c.Do("CLUSTER INFO"), "cluster_state:ok") })
	return c
}

// Keys of all types and nodes leave through each node, in several batches, and the target migrates them back.
func TestRoundTrip(t *testing.T) {
	nodetest.SkipHeavy(t)
	t.Parallel()
	nodes := nodetest.StartReplicated(t)
	turn := 0
	run := func(t *testing.T, target *nodetest.Client) {
		for range testenv.Iterations(len(nodes), 1) {
			nd := nodes[turn%len(nodes)]
			turn++
			c := nd.Client(t)
			c.Want("FLUSHALL", "+OK|")
			c.Want("SELECT 3", "+OK|")
			want(c, nodetest.Encode("SET", "large", strings.Repeat("0123456789", 150_000), "EX", "5000"), "+OK|")
			keys, reads := []string{"large"}, map[string]string{"GETRANGE large 1499990 -1": "$10|0123456789|", "TTL k1": ":-1|"}
			for i := range 140 {
				key, kind := fmt.Sprint("k", i), kinds[i%len(kinds)]
				c.Do(fmt.Sprintf(kind[0], key))
				read := fmt.Sprintf(kind[1], key)
				keys, reads[read] = append(keys, key), c.Do(read)
			}
			c.Want("EXPIRE k0 5000", ":1|")
			check := func(has, empty *nodetest.Client) {
				empty.Want("DBSIZE", ":0|")
				for read, reply := range reads {
					has.Want(read, reply)
				}
				for _, key := range keys[:2] {
					if ttl, _ := strconv.Atoi(strings.Trim(has.Do("TTL "+key), ":|")); ttl < 1000 || ttl > 5000 {
						t.Fatalf("%s has the TTL %d", key, ttl)
					}
				}
			}
			want(c, migrate(addrOf(target), `"" 0 60000 KEYS missing k5 `+strings.Join(keys, " ")), "+OK|")
			check(target, c)
			for _, key := range keys {
				want(target, migrate(addrOf(c), key+" 3 60000"), "+OK|")
			}
			check(c, target)
		}
	}
	for _, server := range []testenv.Server{testenv.Redis7, testenv.Redis8, testenv.Valkey9} {
		t.Run(string(server), func(t *testing.T) { run(t, nodetest.Dial(t, server.Start(t))) })
	}
	t.Run("cluster", func(t *testing.T) { run(t, redisClusterNode(t)) })
	t.Run("ringcache", func(t *testing.T) { run(t, nodetest.Start(t, 2, 1)[0].Client(t)) })
	for _, nd := range nodes {
		if slots := nd.Replicator.WatchedKeys(); len(slots) > 0 {
			t.Errorf("keys are still watched in the slots %v", slots)
		}
	}
}

// Random calls, many of them malformed, get Redis's replies and leave the same keys on both sides.
func TestRepliesAsRedis(t *testing.T) {
	nodetest.SkipHeavy(t)
	t.Parallel()
	rng, nodes := testenv.Rand(t), nodetest.StartReplicated(t)
	pick := func(words ...string) string { return words[rng.IntN(len(words))] }
	redis, target := nodetest.Dial(t, testenv.Redis8.Start(t)), nodetest.Dial(t, testenv.Redis8.Start(t))
	target.Want("ACL SETUSER u on >pw ~* +@all", "+OK|")
	target.Want("CONFIG SET requirepass secret", "+OK|")
	target.Want("SELECT 1", "+OK|")
	a, b, c := nodetest.KeyOn(0, 3, "a"), nodetest.KeyOn(1, 3, "b"), nodetest.KeyOn(2, 3, "c")
	all := a + " " + b + " " + c
	for i := range 6 {
		ours := nodes[i%3].Client(t)
		hello := fmt.Sprint("HELLO ", 2+i/3)
		ours.Do(hello)
		redis.Do(hello)
		for range testenv.Iterations(2000, 30) {
			call := migrate(addrOf(target), strings.Join([]string{
				pick(a, b, `""`, `""`, `""`), pick("1", "1", "1", "1", "1", "99", "x"), pick("60000", "60000", "60000", "70000", "1.5"),
				pick("", "copy"), pick("", "REPLACE"), pick("AUTH secret", "auth secret", "AUTH2 u pw", "auth2 u pw", "AUTH keys", ""),
				pick("", "", "KEYS "+all, "keys "+all, "KEYS copy "+c, "KEYS", "AUTH", "AUTH2 u", "bad KEYS "+a),
			}, " "))
			here, there := "MSET "+pick(a, b)+" 1 "+pick(b, c)+" 2", "SET "+pick(a, b, c, "other")+" old"
			outcome := func(source *nodetest.Client) string {
				target.Do("CLIENT KILL TYPE normal") // Redis would reuse its connection, and so its login
				target.Do("FLUSHALL")
				target.Do(there)
				source.Do("DEL " + all)
				source.Do(here)
				return do(source, call) + source.Do("MGET "+all) + target.Do("MGET "+all)
			}
			if got, expected := outcome(ours), outcome(redis); got != expected {
				t.Fatalf("%q after %s: got %q, want %q", call, here, got, expected)
			}
		}
	}
	for _, rest := range [][]string{{"k", "0", "1"}, {"", "0", "1", "AUTH", "keys", "KEYS", "a", "keys", "b"}, {"k", "0", "1", "KEYS", "a"}} {
		redis.Do("HELLO 2")
		for _, sub := range []string{"GETKEYS", "GETKEYSANDFLAGS"} {
			call := nodetest.Encode(append([]string{"COMMAND", sub, "MIGRATE", "host", "1"}, rest...)...)
			want(nodes[0].Client(t), call, do(redis, call))
		}
	}
}
