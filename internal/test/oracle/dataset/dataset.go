// Package dataset fills a Redis or Valkey server with random data of every type and encoding, and compares the contents
// of two servers. It compares replies of read commands, and must share no code with the importer that it tests.
package dataset

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
)

// shape is a kind of value.
type shape struct {
	name  string
	write func(g *generator)
	// encodings has the reply of OBJECT ENCODING for each of servers, or "" if that server lacks the feature.
	encodings [len(servers)]string
}

var servers = [...]testenv.Server{testenv.Redis7, testenv.Redis8, testenv.Valkey9}

func everywhere(encoding string) [len(servers)]string {
	return [...]string{encoding, encoding, encoding}
}

// Numbers of elements on both sides of the servers' default thresholds for compact encodings.
const (
	few  = 10
	many = 520
)

// backlenEdge is the length of a string that Redis 7.0 encodes differently in a listpack than the other servers do.
const backlenEdge = 16378

var shapes = []shape{
	{"int", func(g *generator) { g.write("SET", g.integer(64)) }, everywhere("int")},
	{"short", func(g *generator) { g.write("SET", g.text(g.IntN(8))) }, everywhere("embstr")},
	{"text", func(g *generator) { g.write("SET", g.text(300+g.IntN(40_000))) }, everywhere("raw")},
	{"noise", func(g *generator) { g.write("SET", g.noise(300+g.IntN(40_000))) }, everywhere("raw")},
	{"hll", func(g *generator) { g.write("PFADD", g.distinct(many, g.element)...) }, everywhere("raw")},
	{"list", func(g *generator) { g.list(few) }, [...]string{"quicklist", "listpack", "listpack"}},
	{"long-list", func(g *generator) { g.list(4 * many) }, everywhere("quicklist")},
	{"wide-list", func(g *generator) { g.write("RPUSH", g.noise(5000), g.text(70_000), "") }, everywhere("quicklist")},
	{"intset16", func(g *generator) { g.intset(16) }, everywhere("intset")},
	{"intset32", func(g *generator) { g.intset(32) }, everywhere("intset")},
	{"intset64", func(g *generator) { g.intset(64) }, everywhere("intset")},
	{"set", func(g *generator) { g.set(few) }, [...]string{"hashtable", "listpack", "listpack"}},
	{"long-set", func(g *generator) { g.set(many) }, everywhere("hashtable")},
	{"zset", func(g *generator) { g.zset(few) }, everywhere("listpack")},
	{"long-zset", func(g *generator) { g.zset(many) }, everywhere("skiplist")},
	{"hash", func(g *generator) { g.hash(few) }, everywhere("listpack")},
	{"long-hash", func(g *generator) { g.hash(many) }, everywhere("hashtable")},
	{"wide-hash", func(g *generator) { g.write("HSET", g.text(100), g.noise(20_000)) }, everywhere("hashtable")},
	{"ttl-hash", func(g *generator) { g.expireFields(g.hash(few)) }, [...]string{"", "listpackex", "hashtable"}},
	{"long-ttl-hash", func(g *generator) { g.expireFields(g.hash(many)) }, [...]string{"", "hashtable", "hashtable"}},
	{"backlen-list", func(g *generator) { g.write("RPUSH", "a", g.text(backlenEdge), "z") }, everywhere("quicklist")},
	{"backlen-stream", func(g *generator) { g.write("XADD", "1-1", "f", g.text(backlenEdge)) }, everywhere("stream")},
	{"empty-stream", func(g *generator) { g.write("XADD", "MAXLEN", "0", "7-7", "f", "v") }, everywhere("stream")},
	{"stream", func(g *generator) { g.deleteEntries(g.stream(many / 4)) }, everywhere("stream")},
	{"group-stream", func(g *generator) { g.deleteEntries(g.groups(g.stream(2 * few))) }, everywhere("stream")},
	{"nack-stream", func(g *generator) { g.nack(g.groups(g.stream(2 * few))) }, [...]string{"", "stream", ""}},
	{"idmp-stream", (*generator).idempotent, [...]string{"", "stream", ""}},
}

// Fill writes rounds keys of each shape (about 25 keys and 300 KB a round) to a standalone server with default
// thresholds, and checks their encodings. The keys are in databases 0, 1 and 15, and a third of them expire, after the
// year 2100. It also loads two function libraries. The seed is that of [testenv.Seed]. It returns the number of keys.
func Fill(t testing.TB, server testenv.Server, addr string, rounds int) (keys int) {
	t.Helper()
	c := dial(t, addr)
	defer c.conn.Close()
	g := &generator{Rand: rand.New(rand.NewPCG(testenv.Seed(t), 0))}
	for range rounds {
		for _, s := range shapes {
			want := s.encodings[slices.Index(servers[:], server)]
			if want == "" {
				continue
			}
			g.key = g.keyName(s.name, keys)
			g.commands = [][]string{{"SELECT", g.oneOf("0", "0", "1", "15")}}
			s.write(g)
			if g.IntN(3) == 0 {
				g.write("PEXPIREAT", g.expiry())
			}
			g.add("OBJECT", "ENCODING", g.key)
			if replies := c.pipeline(g.commands); replies[len(replies)-1].Str != want {
				t.Fatalf("%s encodes a %s as %q, want %q", server, s.name, replies[len(replies)-1].Str, want)
			}
			keys++
		}
	}
	for i := range 2 {
		c.do("FUNCTION", "LOAD", fmt.Sprintf(
			"#!lua name=lib%d\nredis.register_function('fn%[1]d', function() return '%s' end)", i, g.text(200*i)))
	}
	return keys
}

// keyName returns a name that is unique for n. RDB files have three encodings for keys: integer, compressed and plain.
func (g *generator) keyName(shape string, n int) string {
	name := shape + ":" + strconv.Itoa(n)
	if shape == "short" { // Redis 8 embeds a string only together with a short key
		return strconv.Itoa(n * n)
	}
	return g.oneOf(name, name, name+":"+g.text(100), name+":"+g.noise(6), name+":{tag}")
}

// session is a connection whose errors end the test.
type session struct {
	t    testing.TB
	conn *client.Conn
}

func dial(t testing.TB, addr string) session {
	t.Helper()
	conn, err := client.Dial(t.Context(), addr, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return session{t, conn}
}

func (s session) do(args ...string) client.Value {
	s.t.Helper()
	return s.pipeline([][]string{args})[0]
}

func (s session) pipeline(commands [][]string) []client.Value {
	s.t.Helper()
	replies, err := s.conn.Pipeline(s.t.Context(), commands...)
	if err != nil {
		s.t.Fatal(err)
	}
	for i, reply := range replies {
		if err := reply.Err(); err != nil {
			s.t.Fatalf("%.40q: %v", commands[i][:min(len(commands[i]), 8)], err)
		}
	}
	return replies
}
