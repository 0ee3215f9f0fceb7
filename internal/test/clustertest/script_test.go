package clustertest

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/resp"
)

// anyCommands is a script that runs the commands in ARGV, each preceded by its argument count.
const anyCommands = `
local replies, at = {}, 1
while ARGV[at] do
	local n, args = tonumber(ARGV[at]), {}
	for i = 1, n do args[i] = ARGV[at + i] end
	at = at + n + 1
	local reply = redis.pcall(unpack(args))
	if reply == nil then reply = false end
	replies[#replies + 1] = reply
end
return replies`

// TestScriptsAsRedis compares random scripts with redis-server, on one node and on three.
func TestScriptsAsRedis(t *testing.T) {
	parallel(t)
	redis := oracle.StartRedis(t)
	for _, nodes := range []int{1, 3} {
		c := Start(t, Options{Nodes: nodes})
		asRedis70(t, c)
		for i, n := range c.Nodes {
			t.Run(fmt.Sprintf("node-%d-of-%d", i+1, nodes), func(t *testing.T) {
				for _, proto := range []string{"2", "3"} {
					compareScripts(t, redis, n.Addr(), proto)
				}
				compareMissing(t, redis, n.Addr())
			})
		}
	}
}

func compareScripts(t *testing.T, redisAddr, addr, proto string) {
	t.Helper()
	seed := testenv.Seed(t)
	t.Logf("RESP%s seed %d", proto, seed)
	x := &comparison{t: t, seed: seed, want: connect(t, redisAddr, proto), got: connect(t, addr, proto)}
	for _, c := range []*oracle.Conn{x.want, x.got} {
		must(t, c, "FLUSHALL")
	}
	families := []oracle.Family{
		oracle.Strings, oracle.Keys, oracle.Hashes, oracle.Lists, oracle.Sets, oracle.Zsets, oracle.Bits, oracle.Geo, oracle.Sort, oracle.Select,
	}
	if !oracle.Older() {
		families = append(families, oracle.Streams)
	}
	gen := oracle.NewGen(seed, oracle.Options{Families: families, CrossSlot: true})
	rnd := rand.New(rand.NewPCG(seed, 1))
	for x.step = range testenv.Iterations(600, 100) {
		script := anyCommands
		if proto == "3" && rnd.IntN(2) == 0 {
			script = "redis.setresp(3)" + script
		}
		var called [][][]byte
		var args [][]byte
		for range 1 + rnd.IntN(5) {
			command := gen.Next()
			for oracle.TruncatesUnpredictably(command) {
				command = gen.Next()
			}
			called = append(called, command)
			args = append(append(args, []byte(strconv.Itoa(len(command)))), command...)
		}
		name := []string{"EVAL", "EVAL", "EVAL_RO"}[rnd.IntN(3)]
		x.scripted(called, append(byteArgs(name, script, "1", []string{"{a}", "{b}", "{s}"}[rnd.IntN(3)]+"1"), args...))
	}
}

// scripted sends a script, and compares the reply of each command that it called.
func (x *comparison) scripted(called [][][]byte, args [][]byte) {
	x.t.Helper()
	w, g := x.both(args)
	n, wants, ok := resp.ParseArray(w)
	m, gots, also := resp.ParseArray(g)
	if !ok || !also || n != m || n != len(called) {
		x.compare(args, w, g)
		return
	}
	for _, command := range called {
		i, _, _ := resp.ReplyLen(wants)
		j, _, _ := resp.ReplyLen(gots)
		if strings.ToLower(string(command[0])) != "dump" { // the payload contains a version number
			x.compare(command, wants[:i], gots[:j])
		}
		wants, gots = wants[i:], gots[j:]
	}
}

// compareMissing compares the errors for unknown scripts and functions, on which clients rely to load them. It covers
// direct calls and MULTI, with keys on zero, one and several primaries.
func compareMissing(t *testing.T, redisAddr, addr string) {
	t.Helper()
	rng := testenv.Rand(t)
	x := &comparison{t: t, want: connect(t, redisAddr, "2"), got: connect(t, addr, "2")}
	x.same(byteArgs("FLUSHALL"))
	for _, name := range []string{"EVALSHA", "EVALSHA_RO", "FCALL"} {
		for _, keys := range [][]string{nil, {"a"}, {"b"}, {"c"}, {"d"}, {"a", "b", "c", "d"}} {
			for _, around := range []string{"", "PING", "INCR a"} {
				call := byteArgs(append([]string{name, fmt.Sprintf("%040x", rng.Uint64()), strconv.Itoa(len(keys))}, keys...)...)
				if around == "" {
					x.same(call)
					continue
				}
				for _, args := range [][][]byte{byteArgs("MULTI"), byteArgs(strings.Fields(around)...), call, byteArgs("EXEC")} {
					x.same(args)
				}
			}
		}
	}
}
