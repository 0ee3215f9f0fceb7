package engine

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/oracle"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// writer makes random scripts that end soon, and whose results do not depend on addresses.
type writer struct {
	*rand.Rand
	depth int
}

// prologue has what the scripts use in place of functions that show addresses.
const prologue = `local function str(v) if type(v) == "table" or type(v) == "function" then return type(v) end return tostring(v) end ` +
	`local function key(v) if type(v) == "table" or type(v) == "function" or v == nil or v ~= v then return type(v) end return v end ` +
	`local function show(v, n) if type(v) ~= "table" then return str(v) end if n > 4 then return "..." end ` +
	`local r = {} for k, e in pairs(v) do r[#r + 1] = str(k) .. "=" .. show(e, n + 1) end return "{" .. table.concat(r, ",") .. "}" end ` +
	`local a, b, c, d, e = 1, "x", {1, 2, 3, k = "v"}, nil, 2.5 `

var (
	randomNames     = []string{"a", "b", "c", "d", "e", "a", "b", "c"}
	randomConstants = []string{
		"0", "1", "-1", "2", "3", "7", "0.5", "1e15", "1e100", "2^31", "-2^31", "1/3", "nil", "true", "false", `""`, `"a"`, `"abc"`, `"10"`, `"0x1F"`,
		`"a b c"`, `"k"`, `" 5 "`, `"x=1,y=2"`, "{}", "{1,2,3}", "{a=1,b={2}}", `{"x",nil,"z"}`, `"\0\255"`,
	}
	randomPatterns  = []string{`"%a+"`, `"(%w)(%w*)"`, `"."`, `"%d"`, `"[^%s]+"`, `"^%s*"`, `"b-c"`, `"()"`, `"%s"`, `"x*"`, `"=(.)"`, `"%f[%w]%w"`}
	randomOperators = []string{"+", "-", "*", "/", "%", "..", "==", "~=", "<", "<=", ">", ">=", "and", "or", "..", "+"}
	randomFormats   = []string{`"%d"`, `"%5.2f"`, `"%s"`, `"%q"`, `"%x"`, `"%g"`, `"%-8s|"`, `"%05d"`, `"%e"`, `"%c"`, `"%i%%"`}
	randomLayouts   = []string{`"b"`, `">H"`, `"<i3"`, `"s"`, `"d"`, `"!4bi"`, `"c2"`, `">L"`, `"f"`}
)

func (w *writer) pick(list []string) string { return list[w.IntN(len(list))] }

func (w *writer) expr() string {
	if w.depth++; w.depth > 5 {
		w.depth--
		if w.IntN(2) == 0 {
			return w.pick(randomNames)
		}
		return w.pick(randomConstants)
	}
	defer func() { w.depth-- }()
	switch w.IntN(30) {
	case 0, 1, 2, 3, 4:
		return w.pick(randomNames)
	case 5, 6, 7:
		return w.pick(randomConstants)
	case 8, 9, 10, 11, 12, 13:
		return fmt.Sprintf("(%s %s %s)", w.expr(), w.pick(randomOperators), w.expr())
	case 14:
		return fmt.Sprintf("(%s%s)", w.pick([]string{"not ", "-", "#"}), w.expr())
	case 15:
		return fmt.Sprintf("%s[key(%s)]", w.pick(randomNames), w.expr())
	case 16:
		return w.pick(randomNames) + "." + w.pick([]string{"k", "a", "x"})
	case 17:
		return fmt.Sprintf("{%s, %s, k = %s, [key(%s)] = %s}", w.expr(), w.expr(), w.expr(), w.expr(), w.expr())
	case 18:
		return fmt.Sprintf("string.%s(%s, %s, %s)", w.pick([]string{"sub", "byte"}), w.expr(), w.expr(), w.expr())
	case 19:
		return fmt.Sprintf("string.%s(%s, %s)", w.pick([]string{"find", "match"}), w.expr(), w.pick(randomPatterns))
	case 20:
		return fmt.Sprintf("string.gsub(%s, %s, %s)", w.expr(), w.pick(randomPatterns), w.expr())
	case 21:
		return fmt.Sprintf("string.format(%s, %s)", w.pick(randomFormats), w.expr())
	case 22:
		return fmt.Sprintf("%s(%s)", w.pick([]string{"str", "tonumber", "type", "math.floor", "math.abs", "string.upper", "string.len", "string.reverse", "bit.tobit", "bit.tohex", "next"}), w.expr())
	case 23:
		return fmt.Sprintf("%s(%s, %s)", w.pick([]string{"math.max", "math.min", "math.fmod", "bit.band", "bit.bxor", "bit.lshift", "bit.arshift", "rawequal", "tonumber", "select"}), w.expr(), w.expr())
	case 24:
		return fmt.Sprintf("table.concat(%s, %s)", w.expr(), w.expr())
	case 25:
		return fmt.Sprintf("%s(%s)", w.pick([]string{"cjson.encode", "cmsgpack.pack", "cjson.decode", "cmsgpack.unpack"}), w.expr())
	case 26:
		return fmt.Sprintf("struct.pack(%s, %s, %s)", w.pick(randomLayouts), w.expr(), w.expr())
	case 27:
		return fmt.Sprintf("struct.unpack(%s, %s)", w.pick(randomLayouts), w.expr())
	case 28:
		return fmt.Sprintf("(function(a, ...) %s return a, ... end)(%s, %s)", w.statement(), w.expr(), w.expr())
	}
	return fmt.Sprintf("unpack(%s)", w.expr())
}

func (w *writer) statement() string {
	if w.depth++; w.depth > 4 {
		w.depth--
		return w.pick(randomNames) + " = " + w.pick(randomConstants)
	}
	defer func() { w.depth-- }()
	switch w.IntN(14) {
	case 0, 1, 2, 3:
		return w.pick(randomNames) + " = " + w.expr()
	case 4:
		return fmt.Sprintf("%s, %s = %s, %s", w.pick(randomNames), w.pick(randomNames), w.expr(), w.expr())
	case 5, 6:
		return fmt.Sprintf("%s[key(%s)] = %s", w.pick(randomNames), w.expr(), w.expr())
	case 7:
		return fmt.Sprintf("if %s then %s else %s end", w.expr(), w.statement(), w.statement())
	case 8:
		return fmt.Sprintf("for i = 1, 3 do %s if i == %s then break end end", w.statement(), w.expr())
	case 9:
		return fmt.Sprintf("for k, v in pairs(%s) do %s = v break end", w.expr(), w.pick(randomNames))
	case 10:
		return fmt.Sprintf("do local %s = %s %s end", w.pick(randomNames), w.expr(), w.statement())
	case 11:
		return fmt.Sprintf("table.%s(%s, %s)", w.pick([]string{"insert", "remove", "sort"}), w.pick(randomNames), w.expr())
	case 12:
		return fmt.Sprintf("d = {pcall(function() %s return %s end)}", w.statement(), w.expr())
	}
	return fmt.Sprintf("setmetatable(%s, {__index = function(t, k) return k end, __add = function(x, y) return %s end})", w.pick(randomNames), w.expr())
}

func (w *writer) script() string {
	var b strings.Builder
	b.WriteString(prologue)
	for range 1 + w.IntN(6) {
		b.WriteString(w.statement() + " ")
	}
	b.WriteString("return {show(a, 0), show(b, 0), show(c, 0), show(d, 0), show(e, 0)}")
	return b.String()
}

// TestRandomScripts compares the replies to random scripts. Most of them are errors, whose texts name variables.
func TestRandomScripts(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	c, err := oracle.Dial(oracle.StartRedis(t))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	e := New(Options{})
	seed := testenv.Seed(t)
	failed := 0
	for i := range testenv.Iterations(12000, 500) {
		w := &writer{Rand: rand.New(rand.NewPCG(seed, uint64(i)))}
		source := w.script()
		want, err := c.Do([]byte("EVAL"), []byte(source), []byte("0"))
		if err != nil {
			t.Fatalf("%s\nredis-server: %v", source, err)
		}
		if got := eval(t, e, 2, source); !sameReply(want, got) {
			t.Errorf("script %d: %s\nredis-server: %.600q\nwe:           %.600q", i, strings.TrimPrefix(source, prologue), want, got)
			if failed++; failed == 20 {
				return
			}
		}
		if i%100 == 0 {
			c.Do([]byte("SCRIPT"), []byte("FLUSH"))
		}
	}
}
