package longscript

import (
	"bytes"
	"hash/crc64"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/admin"
	"github.com/ringcache/ringcache/server/internal/command/all"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/internal/transaction/planner"
	"github.com/ringcache/ringcache/server/resp"
)

// trace describes the first attempt of a script.
type trace struct {
	reply            string // "restart" if the attempt asks for one, "timeout" if it uses the key "down"
	rounds           int
	goroutine, final bool
}

// newTracer returns a function that runs scripts on one keyspace, as if it had two primaries. edit may change results.
// In a synctest bubble the clock stands still, so no inline run exceeds its budget.
func newTracer(t *testing.T, edit *strings.Replacer) func(source string, argv ...string) trace {
	t.Helper()
	return newTracerWith(t, edit, (*Work).Begin)
}

// newTracerWith is newTracer with the function that begins an attempt.
func newTracerWith(t *testing.T, edit *strings.Replacer, begin func(*Work)) func(source string, argv ...string) trace {
	t.Helper()
	table, crc := all.NewTable(admin.Rows()), crc64.MakeTable(crc64.ECMA)
	ks := store.New(store.Options{Hash: func(key []byte) uint64 { return crc64.Checksum(key, crc) }})
	t.Cleanup(ks.Close)
	table.Limits.LongReply = 1 << 20
	c := command.NewCtx(command.Env{KS: ks, SlotOf: ring.SlotOf, Table: table, NoBlock: true})
	run := func(s txn.Step) []byte {
		var rd resp.Reader
		rd.Feed(s.Command)
		cmd, _, _ := rd.Next()
		c.Load(command.Caller{Proto: 2}, nil, cmd.Args, s.Slots[0], nil)
		c.Now, c.Owned = 1000, func(slot uint16) bool { return slot%2 == s.Slots[0]%2 }
		c.Execute(table.LookupInternal(cmd.Args))
		return []byte(edit.Replace(string(c.Out.B)))
	}
	var got trace
	m := &Runner{
		Planner: &planner.Planner{Table: table, Keyspace: ks}, Scripts: registry.New(registry.Options{}), Resume: func(writeid.ID) {},
		Primary: func(slot uint16) int { return int(slot % 2) }, CanPeek: func() bool { return true }, Go: func(do func()) { got.goroutine = true; go do() },
	}
	return func(source string, argv ...string) trace {
		got = trace{}
		args := [][]byte{[]byte("EVAL"), []byte(source), []byte("0")}
		for _, arg := range argv {
			args = append(args, []byte(arg))
		}
		w := m.New(table.Lookup(args), args, command.Caller{Proto: 2}, []uint16{0})
		if begin(w); w.running != nil {
			defer m.Scripts.End(w.running)
		}
		defer w.attempt.cancel(errInterrupted)
		for results := [][]byte(nil); ; synctest.Wait() {
			steps := w.Next(results)
			switch results = nil; {
			case len(steps) == 0:
				reply, undo := w.Reply()
				if got.reply = strings.TrimSpace(string(reply)); undo && w.attempt.shared {
					got.reply = "evicted"
				}
				return got
			case &steps[0] == &txn.Restart[0]:
				got.reply = "restart"
				return got
			case &steps[0] == &txn.Later[0]:
			case slices.ContainsFunc(steps, func(s txn.Step) bool { return bytes.Contains(s.Command, []byte("\ndown\r")) }):
				w.Begin() // the next attempt never gets its locks
				w.End()
				got.reply = "timeout"
				return got
			case got.final:
				t.Fatalf("%s: a step follows the final one", source)
			default:
				got.rounds, got.final = got.rounds+1, steps[0].Final
				for _, s := range steps {
					results = append(results, run(s))
				}
			}
		}
	}
}

func TestShortScriptsRunInline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for source, want := range map[string]trace{
			"redis.call('incr', 'a') return redis.call('incr', 'b')":                           {":1", 1, false, true},
			"return redis.call('incr', 'a') + redis.call('incr', 'b')":                         {":2", 2, false, true},
			"redis.call('set', 'b', redis.call('incr', 'a')) return 7":                         {":7", 2, false, true},
			"local function f(k) return redis.call('incr', k) end f('a') f('a') return f('a')": {":3", 1, false, false},
			"repeat until redis.call('incr', 'a') == 3 return 3":                               {":3", 3, false, false},
			"repeat until redis.call('incr', 'a') == 30 return redis.call('incr', 'a')":        {":31", 31, true, false},
			"return redis.call('incrby', 'a', math.random(1))":                                 {":1", 1, true, false},
			"redis.call('lset', 'a', 0, 0) return 1":                                           {"restart", 1, false, true},
			"return redis.call('get', math['ran' .. 'dom']() .. math['ran' .. 'dom']())":       {"restart", 1, false, true},
		} {
			if got := newTracer(t, strings.NewReplacer())(source); got != want {
				t.Errorf("%s: got %+v, want %+v", source, got, want)
			}
		}
	})
}

func TestLoopsShareRoundTrips(t *testing.T) {
	testenv.SkipUnderRace(t, "it takes seconds there")
	synctest.Test(t, func(t *testing.T) {
		run := newTracer(t, strings.NewReplacer())
		for _, loop := range []string{
			"for i = 1, 5000 do redis.call('set', 'k:' .. i, 1) redis.call('hset', 'ids', i, 1) n = n + 1 end",
			"for i = 5000, 1, -1 do n = n + redis.call('get', 'k:' .. i) end",
			"for i = 1, 5000 do n = n + redis.call('setnx', ('p:%06d:v2'):format(i), 1) end",
			"for i = 1, 5000 do n = n + redis.call('hget', 'ids', i) end",
			"for _, id in ipairs(redis.call('hkeys', 'ids')) do n = n + redis.call('expire', 'k:' .. id, 9) end",
			"for _, k in ipairs(redis.call('keys', 'k:*')) do if redis.call('ttl', k) == 9 then n = n + redis.call('del', k) end end",
			"local c = 0 repeat local r = redis.call('scan', c, 'match', 'p:*') c, n = r[1], n + #r[2] until c == '0'",
		} {
			if got := run("local n = 0 " + loop + " return n"); got.reply != ":5000" || got.rounds > 200 {
				t.Errorf("%s: got %+v", loop, got)
			}
		}
	})
}

// Ignored replies must not add up: the primary would hold all of them in memory, and refuse the read that follows.
func TestIgnoredValuesDoNotAccumulate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const setup = `local v = ('x'):rep(200000) redis.call('set', '{k}s', v) redis.call('hset', '{k}h', 'f', v)
			redis.call('xadd', '{k}x', 1, 'f', v) redis.call('xgroup', 'create', '{k}x', 'g', 0)
			for i = 1, 8 do redis.call('rpush', '{k}l', v) end `
		for _, call := range []string{
			"'getex', '{k}s'", "'set', '{k}s', 1, 'nx', 'GET'", "'lpop', '{k}l'", "'hgetex', '{k}h', 'fields', 1, 'f'", "'xclaim', '{k}x', 'g', 'c', 0, 1, 'force'",
		} {
			source := setup + "for i = 1, 8 do redis.call(" + call + ") end return redis.call('strlen', '{k}s')"
			if got := newTracer(t, strings.NewReplacer())(source); got.reply != ":200000" {
				t.Errorf("%s: got %+v", call, got)
			}
		}
	})
}

func TestWrongPredictionRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		run := newTracer(t, strings.NewReplacer(":77\r", ":78\r"))
		if got := run("repeat until redis.call('incr', 'a') == 100"); got.reply != "restart" || got.final {
			t.Errorf("got %+v", got)
		}
	})
}

func TestRepeatedRepliesAreGuessed(t *testing.T) {
	const reads = "local n = redis.call('exists', 'a') + redis.call('llen', 'b') + redis.call('strlen', 'c') "
	synctest.Test(t, func(t *testing.T) {
		for source, want := range map[string]trace{
			reads + "redis.call('set', 'd', n) return n":                                                              {":0", 1, false, false},
			reads + "return redis.call('incr', 'd') > 0":                                                              {":1", 1, false, false},
			reads + "for i = 1, 9 do redis.call('set', i, 1) end return redis.call('del', 1, 2, 3, 4, 5, 6, 7, 8, 9)": {":9", 1, false, false},
			reads + "for i = 1, 18 do n = n + redis.call('lrem', i, 0, 0) end return n":                               {":0", 2, false, false},
			reads + "return redis.call('lpop', 'd') or redis.call('lpop', 'e')":                                       {"$-1", 2, false, true},
			reads + "return n": {":0", 3, false, true},
		} {
			run := newTracer(t, strings.NewReplacer())
			for range guessScore + 1 {
				run(source)
			}
			if got := run(source); got != want {
				t.Errorf("%s: got %+v, want %+v", source, got, want)
			}
			run("redis.call('set', 'c', 1)")
			if got := run(source); want.rounds < 3 && (got.reply != "restart" || got.final) {
				t.Errorf("%s: got %+v after a wrong guess", source, got)
			}
		}
	})
}

// A script may fit the inline limits only with guesses, so it must learn them although it ends on a goroutine.
func TestLongScriptLearnsItsReplies(t *testing.T) {
	const source = "local n = 0 for i = 1, 30 do n = n + redis.call('llen', i) end redis.call('set', 'd', n) return n"
	synctest.Test(t, func(t *testing.T) {
		run := newTracer(t, strings.NewReplacer())
		if got := run(source); !got.goroutine {
			t.Fatalf("the first run got %+v", got)
		}
		for range 2 * (guessScore + 1) {
			run(source)
		}
		if got, want := run(source), (trace{reply: ":0", rounds: 1}); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

// A wrong guess that leads to an unavailable slot is never checked. It must not fail every later run too.
func TestUncheckedGuessIsNotRepeated(t *testing.T) {
	const source = "if redis.call('exists', 'a') + redis.call('llen', 'b') + redis.call('strlen', 'c') == 0 then redis.call('set', ARGV[1], 1) end return 1"
	synctest.Test(t, func(t *testing.T) {
		run := newTracer(t, strings.NewReplacer())
		for range guessScore + 1 {
			run(source, "up")
		}
		run("redis.call('set', 'c', 1)")
		for _, want := range []string{"timeout", ":1"} {
			if got := run(source, "down"); got.reply != want {
				t.Errorf("got %+v, want %s", got, want)
			}
		}
	})
}

func TestChangingRepliesAreNotGuessed(t *testing.T) {
	h := history{}
	for run := range 1000 {
		if h.learn([]call{{reply: []byte{':', byte(run / 50)}}}, 1); run >= 200 && h[0].score >= guessScore {
			t.Fatalf("run %d would guess a reply that changes every 50 runs", run)
		}
	}
}

// FuzzReplies feeds a primary's reply to all that parses one.
func FuzzReplies(f *testing.F) {
	f.Add([]byte("*2\r\n:1\r\n*2\r\n:5\r\n*2\r\n:0\r\n*3\r\n$3\r\nSET\r\n$1\r\n7\r\n$1\r\nv\r\n"), []byte("k:07:7"))
	f.Fuzz(func(t *testing.T, reply, key []byte) {
		b := batch{calls: make([]call, 1), copies: make([]keyCopy, 1), shares: []*share{{calls: []int{0}, peeks: []int{0}}}}
		b.accept([][]byte{reply})
		r, yes := readahead{credit: 5}, func([]byte) bool { return true }
		r.observe(reply)
		if keys := r.guess(key, yes, yes); len(keys) > 6 || !slices.Equal(keys[0], key) {
			t.Errorf("guessed %q", keys)
		}
	})
}
