package scan

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/spill"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/internal/transfer/digest"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/servertest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// caller runs a command in database 3.
type caller func(command string, more ...string) client.Value

func connect(t *testing.T, addr string) caller {
	c, err := client.Dial(t.Context(), "redis://"+addr+"/3", client.Options{})
	must(t, err)
	t.Cleanup(func() { c.Close() })
	return func(command string, more ...string) client.Value {
		reply, err := c.Do(t.Context(), append(strings.Fields(command), more...)...)
		if err != nil {
			t.Errorf("%s: %v", command, err)
		}
		return reply
	}
}

// everyType creates values of over smallLimit bytes. The pending entries of "stream" fit into it, unlike "backlog"'s.
const (
	smallLimit = 1000
	everyType  = `
local r = redis.call
for i = 1, 300 do
  local s, n = redis.sha1hex(i), string.format('%.0f', (-1.15)^i)
  r('append', 'string', s) r('rpush', 'list', s, n, '', s .. s) r('sadd', 'set', s) r('sadd', 'intset', n)
  r('zadd', 'zset', i / 7, s, '-inf', n, 'inf', 'top') r('hset', 'hash', s, s .. s, n, '')
  r('hpexpireat', 'hash', 9e12 + i, 'fields', 1, s)
  if i < 50 then
    r('sadd', 'packed set', s) r('zadd', 'packed zset', i / 7, s) r('hset', 'packed hash', s, n)
    r('hset', 'packed ttls', s, n) r('hpexpireat', 'packed ttls', 9e12 + i, 'fields', 1, s)
  end
  for _, key in ipairs{'stream', 'backlog'} do r('xadd', key, i .. '-' .. (300 - i), 'f' .. i % 2, s, 'n', n) end
end
for key, count in pairs{stream = 2, backlog = 140} do
  r('xgroup', 'create', key, 'g', 0) r('xgroup', 'create', key, 'idle', '$') r('xgroup', 'createconsumer', key, 'g', 'new')
  for _, name in ipairs{'b', 'a'} do r('xreadgroup', 'group', 'g', name, 'count', count, 'streams', key, '>') end
  r('xclaim', key, 'g', 'a', 0, '1-299', 'time', 12345, 'retrycount', 7)
  redis.pcall('xnack', key, 'g', 'fail', 'ids', 2, '4-296', '2-298') redis.pcall('xcfgset', key, 'idmp-maxsize', 9)
  r('xdel', key, '3-297', '300-0') r('xtrim', key, 'minid', 2)
end
r('pexpireat', 'hash', 9e12)`
)

// copyAndCompare imports all keys in pieces. It reads them back both whole and in pages.
func copyAndCompare(t *testing.T, source, target string) {
	from, to := connect(t, source), connect(t, target)
	to("FLUSHALL")
	to("SET list old EX 100000")
	s, err := Open(t.Context(), endpoint.Shard{Endpoint: endpoint.Endpoint{Addr: source}}, transfer.Filter{})
	must(t, err)
	defer s.Close()
	im := transfer.Import{MaxPayload: smallLimit}
	im.Target, err = transfer.OpenTarget(t.Context(), target, client.Options{})
	must(t, err)
	must(t, im.Run(t.Context(), s))
	if n := from("DBSIZE").Int; n != to("DBSIZE").Int || n != im.Counts().Keys {
		t.Errorf("the target has %v; %+v", to("KEYS *"), im.Counts())
	}
	c := ToTarget(im.Target)
	defer c.Close()
	read := func(c *Conn, key string, size int64) (Value, *digest.Digest) {
		values, err := c.readLarge(t.Context(), 3, key, size, new(spill.Buffer))
		must(t, err)
		d, err := digest.Of(values[0].Payload)
		must(t, err)
		d.Untimed = values[0].Paged
		return values[0], &d
	}
	const huge = transfer.MaxValueBytes + 1
	for _, key := range from("KEYS *").Elems {
		want, wantDigest := read(s.Conn, key.Str, huge)
		for _, size := range []int64{1, huge} {
			got, gotDigest := read(c, key.Str, size)
			if aspect, differ := digest.Compare(wantDigest, gotDigest, 0); differ {
				t.Errorf("%s, paged %v: the %s differ", key.Str, got.Paged, aspect)
			}
			if got.ExpireAt != want.ExpireAt || got.Paged != (size == huge) {
				t.Errorf("%s, paged %v: expires at %d, want %d", key.Str, got.Paged, got.ExpireAt, want.ExpireAt)
			}
			to("RESTORE valid 0", string(got.Payload), "REPLACE")
		}
	}
}

func TestEveryTypeInPiecesAndPages(t *testing.T) {
	testenv.CheckOnly(t, "it takes seconds")
	target := servertest.StartCluster(t, 1).Addr()
	for _, server := range []testenv.Server{testenv.Redis8, testenv.Valkey9} {
		t.Run(string(server), func(t *testing.T) {
			source := server.Start(t)
			connect(t, source)("EVAL", everyType, "0")
			copyAndCompare(t, source, target)
		})
	}
}

// faultyDialer calls fault before the request that contains marker for the first time. If that returns true, the
// request runs, but its reply is lost.
type faultyDialer struct {
	marker string
	fault  func() (loseReply bool)
}

type faultyConn struct {
	net.Conn
	dialer *faultyDialer
	lose   chan struct{}
}

func (d *faultyDialer) DialContext(ctx context.Context, network, addr string) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, network, addr)
	return &faultyConn{c, d, make(chan struct{}, 1)}, err
}

func (c *faultyConn) Write(p []byte) (int, error) {
	if d := c.dialer; bytes.Contains(p, []byte(d.marker)) && d.fault != nil {
		if d.fault() {
			c.lose <- struct{}{}
		}
		d.fault = nil
	}
	return c.Conn.Write(p)
}

func (c *faultyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if len(c.lose) > 0 && bytes.ContainsRune(p[:n], '*') { // the reply of EXEC
		return 0, io.ErrUnexpectedEOF
	}
	return n, err
}

func TestPiecesAcrossFaults(t *testing.T) {
	testenv.CheckOnly(t, "it takes seconds")
	const elements = 1200 // three pieces
	addr := servertest.StartCluster(t, 1).Addr()
	do := connect(t, addr)
	file := rdb.AppendLength([]byte("REDIS0003\xfe\x03\x01\x01k"), elements)
	for i := range elements {
		file = rdb.AppendString(file, bytes.Repeat(fmt.Appendf(nil, "<%03x>", i), 100))
	}
	restore := func(ctx context.Context, o client.Options, limit int64) (err error) {
		do("SET k old")
		im := transfer.Import{MaxPayload: limit}
		im.Target, err = transfer.OpenTarget(ctx, addr, o)
		must(t, err)
		err = im.Run(ctx, transfer.NewStream("file", strings.NewReader(string(file)+"\xff"), 0))
		if err == nil && (do("LLEN k").Int != elements || do("DBSIZE").Int != 1) {
			t.Errorf("%d elements, and the keys %v", do("LLEN k").Int, do("KEYS *"))
		}
		return err
	}
	// staging also checks what a kill at this point would leave.
	staging := func() (name string) {
		for _, key := range do("KEYS ringcache:*").Elems {
			name = key.Str
		}
		if do("GET k").Str != "old" || do("PTTL", name).Int <= 0 {
			t.Errorf("the key has changed, or %q does not expire", name)
		}
		return name
	}
	const secondPiece = "<258>"
	for _, marker := range []string{secondPiece, "WATCH", "RENAME"} {
		for name, fault := range map[string]func() bool{
			"lost reply": func() bool { staging(); return true },
			"eviction":   func() bool { do("DEL", staging()); return false },
			"rollback":   func() bool { do("RPOP", staging()); do("EXPIRE", staging(), "9999"); return false },
		} {
			d := &faultyDialer{marker, fault}
			if err := restore(t.Context(), client.Options{Dialer: d}, smallLimit); err != nil || d.fault != nil {
				t.Errorf("%s at %s: %v; injected: %v", name, marker, err, d.fault == nil)
			}
		}
	}

	do("ACL SETUSER documented on >pw ~* +@read +@write +@connection +@transaction +info +cluster|status")
	must(t, restore(t.Context(), client.Options{User: "documented", Password: "pw"}, smallLimit))
	do("ACL SETUSER narrow on >pw ~k +@all") // falls back to one RESTORE, which just fits
	must(t, restore(t.Context(), client.Options{User: "narrow", Password: "pw"}, int64(len(file))))

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	interrupt := &faultyDialer{secondPiece, func() bool { cancel(); return false }}
	if err := restore(ctx, client.Options{Dialer: interrupt}, smallLimit); err == nil || do("GET k").Str != "old" {
		t.Errorf("an interrupted import: %v", err)
	}
}

func FuzzReadBulk(f *testing.F) {
	for _, seed := range []string{"$1\r\na\r\n", "$-1\r\n", "-ERR\r\n", "\n", "$99999999999\r\n"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, reply string) {
		var buf spill.Buffer
		defer buf.Reset()
		if err := readBulk(bufio.NewReader(strings.NewReader(reply)), &buf); err == nil && !strings.Contains(reply, string(buf.B)) {
			t.Errorf("read %q", buf.B)
		}
	})
}
