package engine

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// wantSameReply fails unless a script replies alike with each of two expressions in the place of its %s.
func wantSameReply(t *testing.T, e *Engine, script, fast, general string) {
	t.Helper()
	got, want := eval(t, e, 2, fmt.Sprintf(script, fast)), eval(t, e, 2, fmt.Sprintf(script, general))
	if !bytes.Equal(got, want) || got[0] == '-' {
		t.Fatalf("%s: %q\n%s: %q", fast, got, general, want)
	}
}

// A record must iterate like a table with computed keys, also with nil values, repeated keys and later insertions.
func TestRecordOrder(t *testing.T) {
	const script = `local function id(x) return x end local t, s = {%s}, ""
		for i = 1, 4 do for k, v in pairs(t) do s = s .. k .. t[k] end t["new" .. i] = i end return s`
	e, rng := New(Options{}), testenv.Rand(t)
	for range 300 {
		var named, computed string
		for i := range 1 + rng.IntN(18) {
			key, value := rng.IntN(200), fmt.Sprint(i)
			if rng.IntN(8) == 0 {
				value = "nil"
			}
			named += fmt.Sprintf("k%d = %s,", key, value)
			computed += fmt.Sprintf("[id('k%d')] = %s,", key, value)
		}
		wantSameReply(t, e, script, named, computed)
	}
}

// A space in the format changes nothing, but rules out packNumbers.
func TestPackNumbers(t *testing.T) {
	options := strings.Fields("> > < b B h H i I l L T f d i1 I3 I4 i8 i9 i0 i16 i04 d4 x !4 ddddddd")
	values := strings.Fields("0 1 -1 258 -70000 1.5 2^31 2^53 2^63 -2^63 1/0 '7'")
	e, rng := New(Options{}), testenv.Rand(t)
	for range 1000 {
		var format, args string
		for range rng.IntN(5) {
			format += options[rng.IntN(len(options))]
		}
		for range rng.IntN(14) {
			args += "," + values[rng.IntN(len(values))]
		}
		wantSameReply(t, e, "return {pcall(struct.pack, '%s'"+args+")}", format, " "+format)
	}
}

// Strings must not share memory with a buffer, even if buffers nest, outgrow their scratch space, or end in an error.
func TestBuffersAreIndependent(t *testing.T) {
	const script = `local kept = {}
		for _, n in ipairs{0, 1, 16, 17, 32, 33, 65, 2048, 2049} do
			kept[n] = ("a"):rep(n):gsub(".", string.upper)
			pcall(string.format, "lost %d", {})
		end
		for n, s in pairs(kept) do assert(s == ("A"):rep(n), n) end return 1`
	if got := eval(t, New(Options{}), 2, script); string(got) != ":1\r\n" {
		t.Errorf("%q", got)
	}
}

// Arithmetic must not depend on whether an operand is a constant, a register, a captured local or a call.
func TestOperandKinds(t *testing.T) {
	const script = `local a, b, c, d, s = 7, 3, 7, 3, "7"
		local function x() return c end local function y() return d end return tostring(%s)`
	e := New(Options{})
	for op := range strings.FieldsSeq("+ - * / % ^") {
		for left := range strings.FieldsSeq("7 a c s x()") {
			for right := range strings.FieldsSeq("3 b d '3' y()") {
				wantSameReply(t, e, script, left+op+right, "'7'"+op+"'3'")
			}
		}
	}
}

// A decoded object must iterate like a table that grew key by key, even if its strings collide in jsonReader.recent.
func TestDecodedObjects(t *testing.T) {
	e := New(Options{})
	var members []string
	assignments := "local t = {} "
	for i := range 40 {
		decoded := "local t = cjson.decode('{" + strings.Join(members, ",") + "}')"
		wantSameReply(t, e, "%s t[1] = 1 return cjson.encode(t)", decoded, assignments)
		key, value := fmt.Sprint("key", i%30), strings.Repeat("k", i)
		members = append(members, fmt.Sprintf("%q:%q", key, value))
		assignments += fmt.Sprintf("t.%s = %q ", key, value)
	}
}
