package pipeload

import (
	"fmt"
	"math/rand/v2"
	"net"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Templates of commands whose replies depend only on the data. A word of one capital letter stands for a key of that
// type, and "#" for a number.
var (
	pushTemplates = []string{"RPUSH L #", "LPUSH L # #", "ZADD Z # #", "ZINCRBY Z 1 m", "XADD X 1-* f #", "RPUSHX L #"}
	// The first argument of these is their only key.
	oneKeyTemplates = slices.Concat(pushTemplates, []string{
		"SET S #", "SET S # NX GET", "APPEND S #", "INCR S", "GET S", "GETDEL S", "HSET H # #", "HINCRBY H f #", "HGET H f",
		"LPOP L", "RPOP L 2", "LRANGE L 0 -1", "LTRIM L 0 2", "LSET L 1 #", "DEL L", "ZPOPMIN Z", "ZCARD Z", "XLEN X",
		"EXPIREAT L 9999999999", "EXPIRE L 0", "PERSIST L", "TYPE L", "LPUSH S #", "INCR L", "PUBLISH L #",
	})
	manyKeyTemplates = []string{
		"LMOVE L L LEFT RIGHT", "RENAME L L", "COPY Z Z REPLACE", "MSET S # S #", "MSETNX S # S #", "MGET S S S", "DEL L S Z",
		"EXISTS L L", "ZUNIONSTORE Z 2 Z Z", "LMPOP 2 L L LEFT", "SORT L STORE L", "MOVE L 1",
	}
	sessionTemplates = []string{
		"PING", "ECHO #", "SELECT 1", "SELECT 0", "SELECT 0", "WATCH L", "UNWATCH", "BLPOP L 0.001", "DBSIZE", "NOSUCH", "RPUSH L",
	}
)

// contentTemplates read a key of any type.
var contentTemplates = map[string][]string{
	"S": {"GET S", "LRANGE S 0 -1"}, "L": {"LRANGE L 0 -1", "GET L", "EXPIRETIME L"}, "H": {"HGETALL H"},
	"Z": {"ZRANGE Z 0 -1 WITHSCORES"}, "X": {"XRANGE X - +"},
}

// CompareWithSerial checks that a random pipeline of about depth requests gives the same replies and final data as
// its requests sent one by one. It flushes the cluster, which must have no other clients.
func CompareWithSerial(t testing.TB, nc net.Conn, seed uint64, depth int) {
	t.Helper()
	c, g := newConn(nc), &randomCommands{Rand: rand.New(rand.NewPCG(seed, 0)), keys: map[string]string{}}
	g.tags = pick(g.Rand, 1, 3, 10, 60)
	requests := g.pipeline(depth)
	reads := g.contentReads()
	do := func(requests ...[]string) []any {
		replies, err := c.do(requests...)
		if err != nil {
			t.Fatalf("seed %d: request %d, %.100q: %v", seed, len(replies), requests[len(replies)], err)
		}
		return replies
	}
	run := func(depth int) (replies []any) {
		do([]string{"RESET"}, []string{"FLUSHALL"})
		for chunk := range slices.Chunk(requests, depth) {
			replies = append(replies, do(chunk...)...)
		}
		return append(replies, do(reads...)...)
	}
	do([]string{"FUNCTION", "LOAD", library}) // fails if it is loaded
	if g.IntN(2) == 0 {
		c.digests = map[string]string{}
	}
	got, want, all := run(len(requests)), run(1), slices.Concat(requests, reads)
	for i := range want {
		if reflect.DeepEqual(got[i], want[i]) {
			continue
		}
		var b strings.Builder
		for j, request := range requests[:min(i+10, len(requests))] {
			fmt.Fprintf(&b, "%4d %.200q: %.40v\n", j, request, fmt.Sprint(got[j]))
		}
		t.Fatalf("%sseed %d: request %d, %.200q, returns %.200v in the pipeline, and %.200v alone", &b, seed, i, all[i],
			fmt.Sprint(got[i]), fmt.Sprint(want[i]))
	}
}

// randomCommands generates commands that interact, and of which some fail.
type randomCommands struct {
	*rand.Rand
	tags int               // number of hash tags
	keys map[string]string // the type letter of each key used
}

// pipeline returns some bulk loads, with other requests in between.
func (g *randomCommands) pipeline(depth int) (requests [][]string) {
	for len(requests) < depth {
		bulk := []func() [][]string{g.repeatable(pushTemplates)}
		for range g.IntN(3) {
			bulk = append(bulk, g.repeatable(oneKeyTemplates))
		}
		otherPercent := pick(g.Rand, 0, 5, 20, 60)
		for i, end := 0, min(depth, len(requests)+1+g.IntN(depth)); len(requests) < end; i++ {
			next := bulk[i%len(bulk)]
			if g.IntN(100) < otherPercent {
				next = g.other
			}
			requests = append(requests, next()...)
		}
	}
	return requests
}

// repeatable returns a generator of operations that differ only in their keys and numbers.
func (g *randomCommands) repeatable(first []string) func() [][]string {
	f, templates := pick(g.Rand, plain, plain, plain, multi, script, undeclared, function), []string{pick(g.Rand, first...)}
	for f != plain && g.IntN(2) == 0 {
		templates = append(templates, pick(g.Rand, oneKeyTemplates...))
	}
	oneSlot, tags := g.IntN(2) == 0, pick(g.Rand, 1, g.tags, g.tags)
	return func() [][]string {
		var commands [][]string
		tag := g.IntN(tags)
		for _, template := range templates {
			if commands = append(commands, g.expand(template, tag)); !oneSlot {
				tag = g.IntN(g.tags)
			}
		}
		return f.wrap(commands)
	}
}

func (g *randomCommands) other() [][]string {
	one := func(templates ...string) [][]string {
		return [][]string{g.expand(pick(g.Rand, templates...), g.IntN(g.tags))}
	}
	switch g.IntN(20) {
	case 0, 1, 2, 3:
		return one(manyKeyTemplates...)
	case 4, 5:
		return one(sessionTemplates...)
	case 6:
		return multi.wrap(slices.Concat(one(manyKeyTemplates...), one(sessionTemplates...), one(pushTemplates...)))
	case 7:
		return multi.wrap(slices.Concat(script.wrap(one(oneKeyTemplates...)), one(pushTemplates...)))
	case 8: // around the size limits of a batch and of its reply
		return one(pick(g.Rand, "SET S ", "RPUSH L ") + strings.Repeat("v", 1<<(9+g.IntN(9))))
	default:
		return g.repeatable(oneKeyTemplates)()
	}
}

// expand fills in a template. Its first key gets that tag.
func (g *randomCommands) expand(template string, tag int) []string {
	words := strings.Fields(template)
	for i, word := range words {
		if word == "#" {
			words[i] = strconv.Itoa(g.IntN(100))
		} else if contentTemplates[word] != nil {
			words[i], tag = fmt.Sprintf("{%d}%s", tag, word), g.IntN(g.tags)
			g.keys[words[i]] = word
		}
	}
	return words
}

// contentReads returns commands that read all keys used.
func (g *randomCommands) contentReads() (reads [][]string) {
	for _, db := range []string{"0", "1"} {
		reads = append(reads, []string{"SELECT", db}, []string{"DBSIZE"})
		for key, letter := range g.keys {
			for _, template := range contentTemplates[letter] {
				words := strings.Fields(template)
				words[1] = key
				reads = append(reads, words)
			}
		}
	}
	return reads
}
