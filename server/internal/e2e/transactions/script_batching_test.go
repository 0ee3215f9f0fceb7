package transactions

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// scriptCalls are the calls of random scripts. A key is a type's initial and a number; v is the loop counter.
var scriptCalls = []string{
	"'set', S, v", "'set', S, v, 'nx'", "'set', S, v, 'exat', 9e9", "'get', S", "'incr', S", "'getdel', S", "'getset', S, v", "'strlen', S",
	"'mget', S, S", "'mset', S, v, S, 2", "'del', S", "'del', S, H, L", "'unlink', Z", "'exists', H", "'type', L", "'copy', S, S, 'replace'",
	"'expireat', H, 9e9 + v", "'expiretime', H", "'expiretime', S", "'persist', S", "'pexpireat', L, 1", "'move', S, 2", "'dbsize'",
	"'hset', H, v % 3, v", "'hgetall', H", "'hincrby', H, 1, v", "'hdel', H, v % 3", "'hmget', H, 0, 1", "'select', v % 2",
	"'rpush', L, v", "'lpop', L", "'lrange', L, 0, 9", "'lmove', L, L, 'left', 'right'", "'llen', L",
	"'zadd', Z, v, v % 5", "'zpopmin', Z", "'zrange', Z, 0, -1, 'withscores'", "'zunionstore', Z, 2, Z, Z",
	"'sadd', T, v", "'smembers', T", "'smove', T, T, v", "'append', B, ('x'):rep(900)", "'strlen', B", "'del', B",
}

var (
	failingCalls   = []string{"'lpush', S, v", "'incr', H", "'set', S, v, 'what'", "'lset', L, 2, v", "'rename', S, S"}
	keyPlaceholder = regexp.MustCompile(`\b[A-Z]\b`)
)

// randomCalls returns straight-line code, which uses some replies and ignores others.
func randomCalls(r *rand.Rand) string {
	var body strings.Builder
	for range 1 + r.IntN(6) {
		from := scriptCalls
		if r.IntN(15) == 0 {
			from = failingCalls
		}
		args := keyPlaceholder.ReplaceAllStringFunc(from[r.IntN(len(from))], func(kind string) string {
			return fmt.Sprintf("'%s' .. (v + %d) %% %d", kind, r.IntN(3), []int{2, 7, 60}[r.IntN(3)])
		})
		forms := []string{
			"redis.call(%s) ", "redis.call(%s) ", "out[#out+1] = redis.call(%s) ", "out[#out+1] = redis.pcall(%s) ",
			"if out[#out] ~= 1 then redis.call(%s) end ", "out[#out+1] = pcall(function() redis.call(%s) end) ",
		}
		fmt.Fprintf(&body, forms[r.IntN(len(forms))], args)
	}
	return body.String()
}

// randomScript returns straight-line code or a loop.
func randomScript(r *rand.Rand) string {
	code := randomCalls(r)
	start := []string{"do local v = 1", "for v = 1, 4 do", "for v = 1, 90 do", "redis.setresp(3) for v = 70, 1, -1 do"}[r.IntN(4)]
	if strings.HasPrefix(start, "redis") { // the order of a map's pairs depends on the Lua version
		code = strings.NewReplacer("hgetall", "hlen", "smembers", "scard").Replace(code)
	}
	return "local out = {} " + start + " " + code + "end return out"
}

const dumpScript = `local out, read = {}, {S = {'get'}, B = {'strlen'}, H = {'hgetall'}, L = {'lrange', 0, -1}, Z = {'zrange', 0, -1, 'withscores'}, T = {'smembers'}}
for db = 0, 2 do
	redis.call('select', db)
	local keys = redis.call('keys', '*')
	table.sort(keys)
	for _, k in ipairs(keys) do
		local how = read[k:sub(1, 1)]
		out[#out+1] = {k, redis.call('expiretime', k), redis.pcall(how[1], k, unpack(how, 2))}
	end
end
return out`

// withShortFloats prints the scores in a reply of Redis 7.0 as later versions do. ZUNIONSTORE can make them huge.
func withShortFloats(reply string) string {
	short := oracle.ShortFloats([]byte(strings.ReplaceAll(reply, "|", "\r\n")))
	return strings.ReplaceAll(string(short), "\r\n", "|")
}

// TestRandomScriptsMatchRedis compares the replies and the resulting data of random cross-node scripts with Redis's.
func TestRandomScriptsMatchRedis(t *testing.T) {
	nodetest.SkipHeavy(t)
	redis, r := nodetest.Dial(t, testenv.RedisServer(t)), testenv.Rand(t)
	c := nodetest.StartReplicated(t)[0].Client(t)
	same := func(raw string) {
		t.Helper()
		c.Send(raw)
		redis.Send(raw)
		if got, want := c.Reply(), withShortFloats(redis.Reply()); got != want {
			t.Fatalf("%s\n got %.2000s\nwant %.2000s", raw, got, want)
		}
	}
	for range testenv.Iterations(600, 60) {
		keys := []string{"S0", "S1", "H1", "L1"}[r.IntN(5):]
		if r.IntN(6) > 0 {
			same(nodetest.Eval(randomScript(r), keys...))
			continue
		}
		for _, raw := range []string{nodetest.Cmd("MULTI"), nodetest.Eval(randomScript(r), keys...), nodetest.Cmd("DEL S1"), nodetest.Eval(randomScript(r)), nodetest.Cmd("EXEC")} {
			same(raw)
		}
	}
	// A script that is repeated gets guessed replies. Another v, or another script, then makes some of them wrong.
	for range testenv.Iterations(100, 6) {
		script := "local out, v = {}, tonumber(KEYS[2]) " + randomCalls(r) + randomCalls(r) + randomCalls(r) + "return out"
		script = strings.ReplaceAll(script, "dbsize", "ping") // locking all slots is too slow to repeat
		for range runsUntilGuessed {
			same(nodetest.Eval(script, "S0", "1"))
		}
		same(nodetest.Eval(randomScript(r)))
		same(nodetest.Eval(script, "S0", fmt.Sprint(r.IntN(60))))
	}
	same(nodetest.Eval(dumpScript))
}

// runsUntilGuessed is somewhat more than the runs after which a coordinator guesses a script's constant replies.
const runsUntilGuessed = 22

// TestReplayedAndPredictedCallsCountOnce checks statistics and MONITOR for a script that starts inline, and ends with
// predicted replies.
func TestReplayedAndPredictedCallsCountOnce(t *testing.T) {
	nodes := nodetest.WaitForBrokers(t, nodetest.Start(t, 2, 1))
	c, monitor := nodes[0].Client(t), nodes[0].Monitor(t)
	near, far := nodetest.KeyOn(0, 2, "near"), nodetest.KeyOn(1, 2, "far")
	c.Send(nodetest.Eval("local v for i = 1, 100 do v = redis.call('get', '{' .. KEYS[2] .. '}' .. i) end return v", near, far))
	c.WantReply("$-1|")
	for i := 1; i <= 100; {
		if line := monitor.Reply(); strings.Contains(line, " lua] ") {
			if !strings.Contains(line, fmt.Sprintf(`}%d"`, i)) {
				t.Fatalf("MONITOR shows call %d as %q", i, line)
			}
			i++
		}
	}
	primary := nodes[1].Client(t)
	nodetest.WaitFor(t, "100 calls and misses", func() bool {
		info := primary.Do("INFO commandstats stats")
		return strings.Contains(info, "cmdstat_get:calls=100,") && strings.Contains(info, "keyspace_misses:100|")
	})
}
