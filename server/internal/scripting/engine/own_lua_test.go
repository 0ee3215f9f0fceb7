package engine

import (
	"runtime"
	"strings"
	"testing"
)

// TestLikeRedisOwnLua has the replies of Redis 7.2.11 and 8.8 where the tests' redis-server is no guide: Debian builds
// it with another Lua, and os came with 7.4.
func TestLikeRedisOwnLua(t *testing.T) {
	e := New(Options{})
	for source, want := range map[string]string{
		`local t = {["123e4567-e89b-12d3-a456-426614174000"] = 1, ["223e4567-e89b-12d3-a456-426614174001"] = 2,
			["f47ac10b-58cc-4372-a567-0e02b2c3d479"] = 3, ["9b1deb4d-3b7d-4bad-9bdd-2b0d7b3dcb6d"] = 4}
			local order = "" for _, n in pairs(t) do order = order .. n end return order`: "3412",
		`local start = os.clock() repeat until os.clock() > start return type(start)`:      "number",
		`local names = "" for name in pairs(os) do names = names .. name end return names`: "clock",
		`local function f() getfenv(2) end local function g() return f() end return select(2, pcall(g))`:// as in 7.2.4
		"user_script:1: no function environment for tail call at level 2",
	} {
		if got := string(eval(t, e, 2, source)); got != "$"+itoa(len(want))+"\r\n"+want+"\r\n" {
			t.Errorf("%s replies %q, not %q", source, got, want)
		}
	}
}

// TestRandomNumbersDoNotRepeat: no two Lua states draw the same numbers, even after scripts have seeded them alike.
func TestRandomNumbersDoNotRepeat(t *testing.T) {
	const draw = `return {math.random(2^30), math.random(2^30), math.random(2^30)}`
	seen, seeded := map[string]bool{}, map[string]bool{}
	for range 3 {
		e := New(Options{States: 1})
		seen[string(eval(t, e, 2, draw))] = true
		seeded[string(eval(t, e, 2, `math.randomseed(7) `+draw))] = true
		seen[string(eval(t, e, 2, draw))] = true
	}
	if len(seen) != 6 || len(seeded) != 1 {
		t.Errorf("6 runs have drawn %d sequences, and 3 runs with one seed %d", len(seen), len(seeded))
	}
}

// TestUnpackCopiesOnlyItsField: reading a field allocates nothing for the bytes that follow it.
func TestUnpackCopiesOnlyItsField(t *testing.T) {
	e := New(Options{})
	for option := range strings.FieldsSeq("f d i4 c4 s") {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		reply := eval(t, e, 2, `local s = ("\0"):rep(2^18) for i = 1, 100 do struct.unpack("`+option+`", s, i) end return 1`)
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 2<<20 || string(reply) != ":1\r\n" {
			t.Errorf("%s: %q has allocated %d bytes", option, reply, allocated)
		}
	}
}
