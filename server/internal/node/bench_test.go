package node_test

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// pipelined is a client that repeats one pipeline without allocating, so that all measured allocations are the nodes'.
type pipelined struct {
	nc    net.Conn
	send  []byte
	reply []byte
	n     int // requests in send
}

// steady starts a cluster, and returns a warmed-up client of the first node whose keys are on the last.
func steady(tb testing.TB, nodes, depth int, request func(key string) (raw, reply string)) *pipelined {
	tb.Helper()
	list := nodetest.Start(tb, nodes, 1)
	c := list[0].Client(tb)
	var send, reply strings.Builder
	for i := range depth {
		key := nodetest.KeyOn(nodes-1, nodes, "key:"+string(rune('a'+i)))
		c.Want("SET "+key+" "+benchValue, "+OK|")
		raw, want := request(key)
		send.WriteString(raw)
		reply.WriteString(want)
	}
	p := &pipelined{nc: c.Conn, send: []byte(send.String()), reply: make([]byte, reply.Len()), n: depth}
	if err := c.Conn.SetDeadline(time.Time{}); err != nil {
		tb.Fatal(err)
	}
	for range 200 { // warm up buffers, pools and counters
		p.round(tb)
	}
	if string(p.reply) != reply.String() {
		tb.Fatalf("got %q, want %q", p.reply, reply.String())
	}
	return p
}

// round sends the pipeline once and reads its replies.
func (p *pipelined) round(tb testing.TB) {
	if _, err := p.nc.Write(p.send); err != nil {
		tb.Fatal(err)
	}
	if _, err := io.ReadFull(p.nc, p.reply); err != nil {
		tb.Fatal(err)
	}
}

const (
	benchValue = "0123456789abcdef0123456789abcdef"
	benchDepth = 16
)

func get(key string) (raw, reply string) {
	return nodetest.Cmd("GET " + key), "$32\r\n" + benchValue + "\r\n"
}

func set(key string) (raw, reply string) {
	return nodetest.Cmd("SET " + key + " " + benchValue), "+OK\r\n"
}

func exists(key string) (raw, reply string) {
	return nodetest.Cmd("EXISTS " + key + " other"), ":1\r\n"
}

func publication(channel string) (raw, reply string) {
	return nodetest.Cmd("PUBLISH " + channel + " hello"), ":0\r\n"
}

func transaction(key string) (raw, reply string) {
	write, written := set(key)
	read, value := get(key)
	return nodetest.Cmd("MULTI") + write + read + nodetest.Cmd("EXEC"), "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n" + written + value
}

func benchmark(b *testing.B, nodes int, request func(string) (string, string)) {
	p := steady(b, nodes, benchDepth, request)
	b.ReportAllocs() // of the whole process: both nodes and the client
	b.ResetTimer()
	for done := 0; done < b.N; done += p.n {
		p.round(b)
	}
}

func BenchmarkLocalGet(b *testing.B)   { benchmark(b, 1, get) }
func BenchmarkLocalSet(b *testing.B)   { benchmark(b, 1, set) }
func BenchmarkProxiedGet(b *testing.B) { benchmark(b, 2, get) }
func BenchmarkProxiedSet(b *testing.B) { benchmark(b, 2, set) }

func BenchmarkLocalTransaction(b *testing.B) { benchmark(b, 1, transaction) }
