package clustertest

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/resp"
)

// TestTransactionsAsRedis compares random transactions with redis-server, on one node and on three.
func TestTransactionsAsRedis(t *testing.T) {
	parallel(t)
	redis := oracle.StartRedis(t)
	for _, nodes := range []int{1, 3} {
		// Slots must not move, because a handoff invalidates WATCH, which has no equivalent in Redis.
		c := Start(t, Options{Nodes: nodes, Args: []string{"--auto-colocate", "no"}})
		c.WaitBalanced()
		asRedis70(t, c)
		for i, n := range c.Nodes {
			t.Run(fmt.Sprintf("node-%d-of-%d", i+1, nodes), func(t *testing.T) {
				for _, proto := range []string{"2", "3"} {
					compareTransactions(t, redis, n.Addr(), proto)
				}
			})
		}
	}
}

// comparison sends the same commands to redis-server (want) and ringcache (got).
type comparison struct {
	t         *testing.T
	seed      uint64
	step      int
	want, got *oracle.Conn
	current   bool // want is Redis 8 or Valkey 9
}

// both sends a command to both servers and returns the replies.
func (x *comparison) both(args [][]byte) (w, g []byte) {
	x.t.Helper()
	w, err := x.want.Do(args...)
	if err != nil {
		x.t.Fatalf("seed %d step %d: redis-server: %s: %v", x.seed, x.step, oracle.Show(args), err)
	}
	g, err = x.got.Do(args...)
	if err != nil {
		x.t.Fatalf("seed %d step %d: %s: %v", x.seed, x.step, oracle.Show(args), err)
	}
	return w, g
}

func (x *comparison) same(args [][]byte) (reply []byte) {
	x.t.Helper()
	w, g := x.both(args)
	x.compare(args, w, g)
	return g
}

func (x *comparison) compare(args [][]byte, w, g []byte) {
	x.t.Helper()
	compare := oracle.Compare
	if x.current {
		compare = oracle.CompareCurrent
	}
	if diff := compare(args, w, g); diff != "" {
		x.t.Fatalf("seed %d step %d: %s", x.seed, x.step, diff)
	}
}

func byteArgs(list ...string) (args [][]byte) {
	for _, w := range list {
		args = append(args, []byte(w))
	}
	return args
}

func compareTransactions(t *testing.T, redisAddr, addr, proto string) {
	t.Helper()
	seed := testenv.Seed(t)
	t.Logf("RESP%s seed %d", proto, seed)
	x := &comparison{t: t, seed: seed, want: connect(t, redisAddr, proto), got: connect(t, addr, proto)}
	others := &comparison{t: t, seed: seed, want: connect(t, redisAddr, proto), got: connect(t, addr, proto)}
	for _, c := range []*oracle.Conn{x.want, x.got} {
		must(t, c, "FLUSHALL")
	}
	families := []oracle.Family{
		oracle.Strings, oracle.Keys, oracle.Hashes, oracle.Lists, oracle.Sets, oracle.Zsets, oracle.Bits, oracle.Geo, oracle.Sort, oracle.Select,
	}
	if !oracle.Older() { // emulating 7.2 streams on 7.0 takes extra commands, which MULTI would queue
		families = append(families, oracle.Streams)
	}
	gen := oracle.NewGen(seed, oracle.Options{Families: families, CrossSlot: true})
	rnd := rand.New(rand.NewPCG(seed, 1))
	for x.step = range testenv.Iterations(400, 60) {
		key := func() string { return []string{"{a}", "{b}", "{s}"}[rnd.IntN(3)] + strconv.Itoa(1+rnd.IntN(4)) }
		if rnd.IntN(3) == 0 {
			x.same(byteArgs("WATCH", key(), key()))
			if rnd.IntN(2) == 0 {
				others.same(byteArgs("SET", key(), "by another"))
			}
		}
		x.same(byteArgs("MULTI"))
		var queued [][][]byte
		refused := false // rejected by only one server, because Redis 7.0 lacks some arguments
		for range rnd.IntN(8) {
			args := gen.Next()
			switch rnd.IntN(12) {
			case 0:
				args = byteArgs("PING")
			case 1:
				args = byteArgs("ECHO", "something")
			case 2:
				args = byteArgs("BLPOP", key(), key(), "0")
			case 4:
				args = byteArgs("EVAL", "redis.call('SET', KEYS[1], ARGV[1]) return redis.pcall('GET', KEYS[2])", "2", key(), key(), "of a script")
			case 3:
				args = byteArgs("HELLO", []string{"2", "3"}[rnd.IntN(2)])
			}
			w, g := x.both(args)
			x.compare(args, w, g)
			if bytes.HasPrefix(g, []byte("+QUEUED")) {
				queued = append(queued, args)
			}
			refused = refused || resp.IsError(w) != resp.IsError(g)
		}
		if refused || rnd.IntN(10) == 0 {
			x.same(byteArgs("DISCARD"))
			continue
		}
		x.exec(queued)
	}
}

// exec ends a transaction and compares the replies to its commands one by one.
func (x *comparison) exec(queued [][][]byte) {
	x.t.Helper()
	w, g := x.both(byteArgs("EXEC"))
	n, wants, ok := resp.ParseArray(w)
	m, gots, also := resp.ParseArray(g)
	if !ok || !also || n != m || n != len(queued) {
		x.compare(byteArgs("EXEC"), w, g)
		return
	}
	for _, args := range queued {
		i, _, _ := resp.ReplyLen(wants)
		j, _, _ := resp.ReplyLen(gots)
		switch strings.ToLower(string(args[0])) {
		case "hello", "dump": // the replies contain version numbers
		default:
			x.compare(args, wants[:i], gots[:j])
		}
		wants, gots = wants[i:], gots[j:]
	}
}
