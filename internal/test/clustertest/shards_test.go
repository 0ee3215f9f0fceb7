package clustertest

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// TestShardPortsAsRedisCluster sends the commands of fanOuts to every primary of a Redis Cluster and to every shard
// port, in turn and all at once. Both must give the result that the row names.
func TestShardPortsAsRedisCluster(t *testing.T) {
	parallel(t)
	theirs := startRedisCluster(t) // it takes two seconds to serve, while our nodes start
	c := Start(t, Options{Args: []string{"--auto-colocate", "no"}})
	c.WaitBalanced()
	var ours []string
	for _, n := range c.Nodes {
		ours = append(ours, shardAddrOf(n))
	}
	for name, addrs := range map[string][]string{"redis": theirs, "ringcache": ours} {
		t.Run(name, func(t *testing.T) {
			p := dialPrimaries(t, addrs)
			p.checkPoliciesHaveRows()
			for _, row := range fanOuts {
				if name == "redis" && row.notInRedis != "" {
					continue
				}
				for _, p.atOnce = range []bool{false, true} {
					p.each("FLUSHALL")
					if got := fmt.Sprint(row.run(p)); got != row.want {
						t.Errorf("%s, at once %t:\n got %s\nwant %s", row.commands, p.atOnce, got, row.want)
					}
				}
			}
		})
	}
}

// startRedisCluster starts three primaries that share all slots, and returns their addresses.
func startRedisCluster(t *testing.T) (addrs []string) {
	t.Helper()
	testenv.ReferenceRedis(t)
	var meet []any
	for i := range 3 {
		bus := strconv.Itoa(testenv.FreePort(t))
		addr := testenv.RedisServer(t, "--cluster-enabled", "yes", "--cluster-port", bus, "--cluster-node-timeout", "60000")
		commands := [][]any{
			{"CLUSTER", "SET-CONFIG-EPOCH", i + 1},
			{"CLUSTER", "ADDSLOTSRANGE", i * ring.Slots / 3, (i+1)*ring.Slots/3 - 1},
		}
		for at := range slices.Chunk(meet, 3) {
			commands = append(commands, append([]any{"CLUSTER", "MEET"}, at...))
		}
		cl := dialPrimary(t, addr)
		for _, args := range commands {
			if err := cl.Do(t.Context(), args...).Err(); err != nil {
				t.Fatalf("%v: %v", args, err)
			}
		}
		host, port, _ := net.SplitHostPort(addr)
		addrs, meet = append(addrs, addr), append(meet, host, port, bus)
	}
	return addrs
}

func dialPrimary(t *testing.T, addr string) *redis.Client {
	t.Helper()
	cl := redis.NewClient(&redis.Options{Addr: addr, Protocol: 2, PoolSize: 1, MaxRetries: -1, ReadTimeout: replyTimeout})
	t.Cleanup(func() { cl.Close() })
	return cl
}

// primaries is a minimal cluster client: one connection to each primary.
type primaries struct {
	t      *testing.T
	addrs  []string
	conns  []*redis.Client
	keys   []string // one per primary
	atOnce bool     // each sends to all primaries concurrently
}

func dialPrimaries(t *testing.T, addrs []string) *primaries {
	t.Helper()
	p := &primaries{t: t, addrs: addrs, keys: make([]string, len(addrs))}
	for _, addr := range addrs {
		cl := dialPrimary(t, addr)
		Eventually(t, readyTimeout, "the cluster to serve at "+addr, func() bool {
			return strings.Contains(cl.ClusterInfo(t.Context()).Val(), "cluster_state:ok")
		})
		p.conns = append(p.conns, cl)
	}
	ranges, err := p.conns[0].ClusterSlots(t.Context()).Result() //nolint:staticcheck // it has the ranges in the simplest form
	if err != nil {
		t.Fatal(err)
	}
	for k := 0; slices.Contains(p.keys, ""); k++ {
		key := fmt.Sprint("key-", k)
		slot := int(ring.SlotOf([]byte(key)))
		at := slices.IndexFunc(ranges, func(r redis.ClusterSlot) bool { return r.Start <= slot && slot <= r.End })
		p.keys[slices.Index(addrs, ranges[at].Nodes[0].Addr)] = key
	}
	return p
}

// checkPoliciesHaveRows fails for each command with a request_policy tip that is not in fanOuts.
func (p *primaries) checkPoliciesHaveRows() {
	const nameAt, tipsAt, subcommandsAt = 0, 7, 9
	found := 0
	var check func(commands any)
	check = func(commands any) {
		for _, command := range commands.([]any) {
			info := command.([]any)
			check(info[subcommandsAt])
			if !strings.Contains(fmt.Sprint(info[tipsAt]), "request_policy:") {
				continue
			}
			found++
			name := info[nameAt].(string)
			if !slices.ContainsFunc(fanOuts, func(row fanOut) bool { return slices.Contains(strings.Fields(row.commands), name) }) {
				p.t.Errorf("%s has a request_policy, but no row in fanOuts", name)
			}
		}
	}
	if check(p.at(0, "COMMAND")); found == 0 {
		p.t.Error("no command has a request_policy")
	}
}

// at sends a command to one primary. The command is the words of line, in which KEY stands for a key of that primary,
// and then more. An error reply is returned as its text after a "-".
func (p *primaries) at(i int, line string, more ...any) any {
	var args []any
	for word := range strings.FieldsSeq(line) {
		args = append(args, strings.ReplaceAll(word, "KEY", p.keys[i]))
	}
	args[0] = strings.Fields(line)[0] // do not substitute within KEYS or RANDOMKEY
	reply, err := p.conns[i].Do(p.t.Context(), append(args, more...)...).Result()
	if err != nil {
		return "-" + err.Error()
	}
	return reply
}

// each sends a command to every primary, and returns the replies in their order.
func (p *primaries) each(line string, more ...any) replies {
	all := make(replies, len(p.conns))
	var wg sync.WaitGroup
	for i := range all {
		if wg.Go(func() { all[i] = p.at(i, line, more...) }); !p.atOnce {
			wg.Wait()
		}
	}
	wg.Wait()
	return all
}

// replies has one reply of each primary.
type replies []any

// count returns the number of occurrences of text in each reply.
func (r replies) count(text string) (counts []int) {
	for _, reply := range r {
		counts = append(counts, strings.Count(fmt.Sprint(reply), text))
	}
	return counts
}

// positive reports which replies are positive integers.
func (r replies) positive() (all []bool) {
	for _, reply := range r {
		n, _ := reply.(int64)
		all = append(all, n > 0)
	}
	return all
}

// codes cuts each reply after its first word, such as the code of an error.
func (r replies) codes() (all []string) {
	for _, reply := range r {
		code, _, _ := strings.Cut(fmt.Sprint(reply), " ")
		all = append(all, code)
	}
	return all
}

// sideConn is a further connection to a primary, for a subscriber or for a command that blocks.
type sideConn struct {
	*oracle.Conn
	t *testing.T
}

// open connects to a primary, and runs commands that have one reply each.
func (p *primaries) open(i int, lines ...string) sideConn {
	conn, err := oracle.Dial(p.addrs[i])
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(conn.Close)
	c := sideConn{conn, p.t}
	for _, line := range lines {
		c.send(strings.Fields(strings.ReplaceAll(line, "KEY", p.keys[i]))...)
		if reply := c.next(); reply[0] == '-' {
			p.t.Fatalf("%s: %s", line, reply)
		}
	}
	return c
}

func (c sideConn) send(words ...string) {
	var args [][]byte
	for _, word := range words {
		args = append(args, []byte(word))
	}
	if err := c.Send(args...); err != nil {
		c.t.Fatal(err)
	}
}

func (c sideConn) next() string {
	reply, err := c.Receive()
	if err != nil {
		c.t.Fatal(err)
	}
	return string(reply)
}

// readUntil reads until text has occurred the given number of times, and returns all input.
func (c sideConn) readUntil(text string, times int) (all string) {
	for strings.Count(all, text) < times {
		all += c.next()
	}
	return all
}

// reset ends the connection's subscriptions, and returns when its node no longer counts them.
func (c sideConn) reset() {
	c.send("RESET")
	c.readUntil("+RESET", 1)
}

// spin starts a call that never ends at some primaries, and returns when they answer BUSY. The result waits until the
// calls have been killed.
func (p *primaries) spin(command, what string, at ...int) (awaitEnd func()) {
	p.each("CONFIG SET busy-reply-threshold 1")
	var callers []sideConn
	for _, i := range at {
		c := p.open(i)
		c.send(command, what, "1", p.keys[i])
		callers = append(callers, c)
	}
	var wg sync.WaitGroup
	for _, i := range at {
		wg.Go(func() {
			if !poll(readyTimeout, func() bool { return strings.HasPrefix(fmt.Sprint(p.at(i, "GET KEY")), "-BUSY") }) {
				p.t.Errorf("%s does not run at %s", what, p.addrs[i])
			}
		})
	}
	wg.Wait()
	return func() {
		for _, c := range callers {
			c.next()
		}
		p.each("CONFIG SET busy-reply-threshold 5000")
	}
}
