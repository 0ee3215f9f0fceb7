package dataset

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
)

// generator collects the commands that create one key.
type generator struct {
	*rand.Rand
	key      string
	commands [][]string
}

func (g *generator) add(args ...string) { g.commands = append(g.commands, args) }

// write adds a command whose first argument is the key.
func (g *generator) write(name string, args ...string) {
	g.add(append([]string{name, g.key}, args...)...)
}

func (g *generator) oneOf(choices ...string) string { return choices[g.IntN(len(choices))] }

// integer returns a signed number of up to that many bits, with all widths equally likely.
func (g *generator) integer(bits int) string {
	return strconv.FormatInt(int64(g.Uint64())>>(63-g.IntN(bits)), 10)
}

// text returns n compressible bytes.
func (g *generator) text(n int) string {
	var b strings.Builder
	for b.Len() < n {
		b.WriteString(g.oneOf("alpha ", "beta ", "gamma ", "zzzzzzzzzzzzzzzz"))
	}
	return b.String()[:n]
}

// noise returns n incompressible bytes.
func (g *generator) noise(n int) string {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(g.Uint32())
	}
	return string(b)
}

// element returns a string that is short enough for a listpack.
func (g *generator) element() string {
	switch g.IntN(4) {
	case 0:
		return g.integer(64)
	case 1:
		return g.text(g.IntN(65))
	case 2:
		return g.noise(g.IntN(20))
	default:
		return g.oneOf("", "007", "-0", "+1", "1.5", "\r\n", "9223372036854775808", "-9223372036854775808")
	}
}

// distinct returns between n and 2n different results of next.
func (g *generator) distinct(n int, next func() string) (list []string) {
	seen := map[string]bool{}
	for n += g.IntN(n); len(list) < n; {
		if s := next(); !seen[s] {
			seen[s], list = true, append(list, s)
		}
	}
	return list
}

func (g *generator) expiry() string {
	const year2100 = 4_102_444_800_000
	return strconv.FormatInt(year2100+g.Int64N(1<<g.IntN(42)), 10)
}

func (g *generator) list(n int) { g.write("RPUSH", g.distinct(n, g.element)...) }

func (g *generator) set(n int) { g.write("SADD", append(g.distinct(n, g.element), "no integer")...) }

func (g *generator) intset(bits int) {
	widest := strconv.FormatInt(-1<<(bits-1), 10)
	g.write("SADD", append(g.distinct(few, func() string { return g.integer(bits) }), widest)...)
}

func (g *generator) zset(n int) {
	var args []string
	for _, member := range g.distinct(n, g.element) {
		extreme := g.oneOf("inf", "-inf", "0", "1e300", "-2.5e-300", "0.1")
		args = append(args, g.oneOf(extreme, g.integer(64), fmt.Sprint(g.NormFloat64())), member)
	}
	g.write("ZADD", args...)
}

func (g *generator) hash(n int) (fields []string) {
	var args []string
	fields = g.distinct(n, g.element)
	for _, field := range fields {
		args = append(args, field, g.element())
	}
	g.write("HSET", args...)
	return fields
}

func (g *generator) expireFields(fields []string) {
	for _, field := range fields[:1+g.IntN(len(fields))] {
		g.write("HPEXPIREAT", g.expiry(), "FIELDS", "1", field)
	}
}

// stream adds entries, most of which share their field names, and returns their IDs.
func (g *generator) stream(n int) (ids []string) {
	ms := uint64(0)
	for range n + g.IntN(n) {
		ms += 1 + g.Uint64N(1<<g.IntN(40))
		id := fmt.Sprintf("%d-%d", ms, g.Uint64()>>g.IntN(65))
		args := []string{id, "a", g.element(), "b", g.element()}
		if g.IntN(4) == 0 {
			args = append(args, g.element(), g.element())
		}
		g.write("XADD", args...)
		ids = append(ids, id)
	}
	return ids
}

func (g *generator) deleteEntries(ids []string) {
	g.write("XTRIM", "MINID", ids[g.IntN(3)])
	for range g.IntN(few) {
		g.write("XDEL", g.oneOf(ids...))
	}
}

// groups creates consumer groups, and returns the IDs that were delivered to the group "busy".
func (g *generator) groups(ids []string) (delivered []string) {
	g.add("XGROUP", "CREATE", g.key, "idle", g.oneOf("$", ids[3]))
	g.add("XGROUP", "CREATECONSUMER", g.key, "idle", g.element())
	g.add("XGROUP", "CREATE", g.key, "busy", "0")
	for _, consumer := range []string{"alice", "42", g.text(60)} {
		n := 2 + g.IntN(5)
		g.add("XREADGROUP", "GROUP", "busy", consumer, "COUNT", strconv.Itoa(n), "STREAMS", g.key, ">")
		delivered = ids[:len(delivered)+n]
	}
	g.write("XCLAIM", "busy", "bob", "0", g.oneOf(delivered...), "TIME", "1234567", "RETRYCOUNT", "70000")
	g.write("XACK", "busy", g.oneOf(delivered...))
	return delivered
}

func (g *generator) nack(delivered []string) {
	order := g.Perm(len(delivered))
	for i, mode := range []string{"SILENT", "FAIL", "FATAL"} {
		g.write("XNACK", "busy", mode, "IDS", "1", delivered[order[i]])
	}
}

// Every stream whose key starts with IdempotentPrefix has an entry that was added with this producer and idempotent ID.
const (
	IdempotentPrefix   = "idmp-stream:"
	IdempotentProducer = "producer"
	IdempotentID       = "request"
)

func (g *generator) idempotent() {
	g.write("XADD", "1-1", "f", "v")
	g.write("XCFGSET", "IDMP-DURATION", strconv.Itoa(80_000+g.IntN(6000)), "IDMP-MAXSIZE", strconv.Itoa(50+g.IntN(900)))
	g.write("XADD", "IDMP", IdempotentProducer, IdempotentID, "*", "f", "v")
	for range few {
		g.write("XADD", "IDMP", g.oneOf(IdempotentProducer, "7"), g.integer(4), "*", "f", g.element())
		g.write("XADD", "IDMPAUTO", "auto", "*", "f", g.element())
	}
}
