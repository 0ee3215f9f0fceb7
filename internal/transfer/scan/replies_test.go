package scan

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/spill"
	"github.com/ringcache/ringcache/internal/transfer"
)

// cannedSocket ignores requests, and reads fixed replies. It is its own dialer.
type cannedSocket struct {
	net.Conn
	replies     io.Reader
	idleTimeout time.Duration // 0 for none
	lastWrite   time.Time
}

func canned(replies string) *cannedSocket {
	conn, _ := net.Pipe()
	return &cannedSocket{Conn: conn, replies: strings.NewReader(strings.ReplaceAll(replies, " ", "\r\n")), lastWrite: time.Now()}
}

func (s *cannedSocket) DialContext(context.Context, string, string) (net.Conn, error) { return s, nil }

func (s *cannedSocket) Read(p []byte) (int, error) { return s.replies.Read(p) }

func (s *cannedSocket) Write(p []byte) (int, error) {
	if s.idleTimeout > 0 && time.Since(s.lastWrite) > s.idleTimeout {
		return 0, io.ErrClosedPipe
	}
	s.lastWrite = time.Now()
	return len(p), nil
}

func (s *cannedSocket) dial(ctx context.Context) (*client.Conn, error) {
	return client.Dial(ctx, "127.0.0.1:1", client.Options{Dialer: s, MaxReply: 1 << 20})
}

func TestCursorsOutlastIdleTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		socket := canned(strings.Repeat("+OK ", 1000))
		socket.idleTimeout = 10 * time.Second
		c := &Conn{dial: socket.dial, keepOpen: true}
		defer c.Close()
		for range 2 {
			must(t, (&Source{Conn: c}).checkLink(t.Context()))
			<-time.After(time.Minute)
		}
	})
}

func TestRefusedPagesFallBackToDump(t *testing.T) {
	c := &Conn{
		dial:       canned("+node_id:1 :-1 +zset -NOPERM -NOPERM ").dial,
		dialSocket: func(context.Context) (net.Conn, error) { return canned("$4 dump "), nil },
	}
	defer c.Close()
	values, err := c.readLarge(t.Context(), 0, "k", transfer.MaxValueBytes+1, new(spill.Buffer))
	if err != nil || string(values[0].Payload) != "dump" || values[0].Paged {
		t.Errorf("%+v, %v", values, err)
	}
}

func FuzzReadPages(f *testing.F) {
	const (
		info    = "*6 +last-generated-id +1-1 +recorded-first-entry-id +1-1 +max-deleted-entry-id +0-0 "
		now     = "*2 +1 +0 "
		pending = "*1 *4 +1-1 +c :5 :1 " + now + "*0 "
		groups  = "*1 *2 +last-delivered-id +1-1 " + pending + "*1 *2 +name +c " + now + pending + pending
	)
	for _, seed := range []string{
		"+string +a ", "+list *1 +a *0 ", "+set *2 +0 *1 +a ", "+zset *2 +a +1 *0 ", "+hash *2 +0 *2 +f +v *1 :-1 ",
		"+stream *1 *2 +1-1 *2 +f +v *0 " + info + groups,
	} {
		f.Add(seed)
		for _, length := range []string{"*1", "*2", "*4"} {
			f.Add(strings.ReplaceAll(seed, length, "*0"))
			f.Add(strings.ReplaceAll(seed, length, "*3"))
		}
	}
	f.Fuzz(func(t *testing.T, replies string) {
		c := &Conn{dial: canned(replies).dial}
		defer c.Close()
		var buf spill.Buffer
		defer buf.Reset()
		if err := readPages(t.Context(), c, 0, "k", &buf); err != nil && len(buf.B) > 0 {
			t.Errorf("a payload despite %v", err)
		}
	})
}
