package command

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/scripting/registry"
)

var analyzerCases = map[string]bool{
	"return 1": true,
	"#!lua flags=no-writes\nreturn redis.call('GET', KEYS[1])":                                                true,
	"redis.call('SET',KEYS[1],ARGV[1]) return redis.pcall('incr',KEYS[2])":                                    true,
	"local k, call = KEYS[1], redis.call local function f() return call('ttl', k) end return f() .. 'a' .. k": true,
	"for i = 1, #KEYS do redis.call('hset', KEYS[i], unpack(ARGV)) end return redis.status_reply('OK')":       true,
	"redis.call('mset', KEYS[1], 1, KEYS[2], redis.call('time')[1]) redis.call('object', 'freq', KEYS[1])":    true,

	"return (":                                                                  false,
	"redis.call('get', 'x')":                                                    false,
	"redis.call('get', ARGV[1])":                                                false,
	"redis.call('get', KEYS[1] .. 'x')":                                         false,
	"redis.call('get', KEYS[1] or 'x')":                                         false,
	"redis.call(ARGV[1], KEYS[1])":                                              false,
	"redis.call(unpack(ARGV))":                                                  false,
	"redis.call('get', unpack(ARGV))":                                           false,
	"redis.call('del', KEYS[1], unpack(ARGV))":                                  false,
	"redis.call('mset', KEYS[1], unpack(ARGV))":                                 false,
	"redis.call('rename', KEYS[1], 'x')":                                        false,
	"redis.call('object', ARGV[1], 'x')":                                        false,
	"redis.call('memory', ARGV[1], 'x')":                                        false,
	"redis.call('memory', 'usage', 'x')":                                        false,
	"redis.call('sort', KEYS[1], 'by', '*')":                                    false,
	"redis.call('zunionstore', KEYS[1], 1, 'x')":                                false,
	"redis.call('dbsize')":                                                      false,
	"redis.call()":                                                              false,
	"redis.call 'flushall'":                                                     false,
	"KEYS[1] = 'x' redis.call('get', KEYS[1])":                                  false,
	"table.insert(KEYS, 'x') redis.call('get', KEYS[1])":                        false,
	"local t = KEYS t[1] = 'x' redis.call('get', KEYS[1])":                      false,
	"local KEYS = {'x'} redis.call('get', KEYS[1])":                             false,
	"local k = KEYS[1] for i = 1, 2 do redis.call('get', k) k = 'x' end":        false,
	"local k = KEYS[1] local function f() k = 'x' end f() redis.call('get', k)": false,
	"local a, k = KEYS[1] redis.call('get', k)":                                 false,
	"local r = redis r.call('get', 'x')":                                        false,
	"local c c = redis.call c('get', 'x')":                                      false,
	"local c = redis.call return pcall(c, 'get', 'x')":                          false,
	"return ({redis.call})[1]('get', 'x')":                                      false,
	"return (redis).call('get', 'x')":                                           false,
	"return redis['ca' .. 'll']('get', 'x')":                                    false,
	"return redis:call('x')":                                                    false,
	"return _G.redis.call('get', 'x')":                                          false,
	"return loadstring(ARGV[1])()":                                              false,
	"return getfenv().redis.call('get', 'x')":                                   false,
	"return 'a' .. 'b' .. redis.call('get', 'x')":                               false,
	"return {[redis.call('get', 'x')] = 1}":                                     false,
	"return KEYS[redis.call('get', 'x')]":                                       false,
	"redis.call('set', KEYS[1], redis.call('get', 'x'))":                        false,
	"repeat until redis.call('get', 'x')":                                       false,
	"if false then elseif true then else redis.call('get', 'x') end":            false,
	"local t = {} t[redis.call('get', 'x')] = 1":                                false,
	"return 1" + strings.Repeat(" ", maxAnalyzedSource):                         false,
}

func TestScriptAnalyzer(t *testing.T) {
	table, n := testTable, registry.New(registry.Options{})
	is := func(k *ScriptAnalyzer, name, what string) bool {
		args := [][]byte{[]byte(name), []byte(what), []byte("0")}
		return k.Analyze(table, n, table.Lookup(args), args)&TouchesArbitraryKeys == 0
	}
	var k ScriptAnalyzer
	for source, want := range analyzerCases {
		sum, _ := n.Load([]byte(source))
		if got := []bool{is(&k, "EVAL", source), is(&k, "EVAL", source), is(&k, "EVALSHA", sum), is(new(ScriptAnalyzer), "EVALSHA", sum)}; fmt.Sprint(got) != fmt.Sprint([]bool{want, want, want, want}) {
			t.Errorf("%q: got %v, want %v", source, got, want)
		}
	}
	if is(&k, "FCALL", "return 1") {
		t.Error("a function passed the analysis")
	}
	for i := range 2 * analyzerCacheBytes / analyzerEntryBytes {
		k.analyze(table, fmt.Sprint("return ", i))
	}
	if len(k.bySource) > analyzerCacheBytes/analyzerEntryBytes {
		t.Errorf("%d scripts are remembered", len(k.bySource))
	}
}

// A burst of new scripts must be analyzed only as fast as the rate limit allows.
func TestScriptAnalyzerRateLimit(t *testing.T) {
	table, n := testTable, registry.New(registry.Options{})
	var k ScriptAnalyzer
	is := func(i int) bool {
		args := [][]byte{[]byte("EVAL"), fmt.Appendf(nil, "return %4000d", i), []byte("0")}
		return k.Analyze(table, n, table.Lookup(args), args)&TouchesArbitraryKeys == 0
	}
	began, read := time.Now(), 0
	for i := range 200 {
		if is(i) {
			read++
		}
	}
	if took := time.Since(began); read == 0 || time.Duration(read-1)*4000*analyzerCostPerByte > took+analyzerBurst {
		t.Errorf("%d scripts were read in %v", read, took)
	}
	if !is(0) {
		t.Error("a script that was read is not known")
	}
	k.due = time.Now()
	if !is(200) {
		t.Error("no script is read after a pause")
	}
}

// No source may crash the analyzer, or hide a call with an undeclared key.
func FuzzConfined(f *testing.F) {
	for source := range analyzerCases {
		f.Add(source)
	}
	table := testTable
	f.Fuzz(func(t *testing.T, source string) {
		if len(source) > maxAnalyzedSource {
			return
		}
		var k ScriptAnalyzer
		k.analyze(table, source)
		if k.analyze(table, "redis.call('get', 'x');\n"+source)&TouchesArbitraryKeys == 0 {
			t.Fatal("a script with an undeclared key passed the analysis")
		}
	})
}
