package follow

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/internal/transfer/psync"
	"github.com/ringcache/ringcache/server/servertest"
)

func commandsIn(db int, lines ...string) (commands []psync.Command) {
	for _, line := range lines {
		commands = append(commands, psync.Command{DB: db, Args: strings.Fields(line)})
	}
	return commands
}

// intercept relays one connection to addr, and calls atExec before it completes the first EXEC. finish completes the
// EXEC, and waits until it has run.
func intercept(t *testing.T, addr string, atExec func(from net.Conn, finish func())) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	to, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { to.Close() })
	go func() {
		from, err := l.Accept()
		if err != nil {
			return
		}
		answered := make(chan struct{})
		go func() {
			defer close(answered)
			io.Copy(from, to)
			from.Close()
			io.Copy(io.Discard, to)
		}()
		for in := bufio.NewReader(from); err == nil; {
			var line []byte
			if line, err = in.ReadBytes('\n'); bytes.Equal(line, []byte("EXEC\r\n")) {
				atExec(from, func() {
					io.WriteString(to, "EXEC\r\n")
					to.(*net.TCPConn).CloseWrite()
					<-answered
				})
				return
			}
			to.Write(line)
		}
	}()
	return l.Addr().String()
}

func TestApplier(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	addrs := servertest.StartCluster(t, 3).Addrs()
	direct := endpoint.Endpoint{Addr: addrs[2]}.Dial
	target := &peer{dial: direct}
	defer target.close()
	do := func(t *testing.T, line string) client.Value {
		reply, err := target.do(t.Context(), strings.Fields(line)...)
		if err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		return reply
	}
	do(t, "CONFIG SET import-mode yes")

	// The connection breaks while an EXEC is on its way, which arrives at one of these times.
	for _, arrival := range []string{"before the retry", "during the retry", "after the retry", "after the cut-over", "never"} {
		t.Run(arrival, func(t *testing.T) {
			do(t, "FLUSHALL")
			delayed := make(chan func(), 1)
			at := func(now string) {
				if now == arrival {
					(<-delayed)()
				}
			}
			route := []string{
				intercept(t, addrs[0], func(from net.Conn, finish func()) { from.Close(); delayed <- finish }),
				intercept(t, addrs[1], func(_ net.Conn, finish func()) { at("during the retry"); finish() }),
				addrs[2],
			}
			dials := 0
			a := newApplier(func(ctx context.Context) (*client.Conn, error) {
				if dials++; dials == 2 {
					at("before the retry")
				}
				return client.Dial(ctx, route[min(dials, len(route))-1], client.Options{})
			}, endpoint.Shard{}, new(counts))
			first := a.apply(t.Context(), commandsIn(0, "APPEND a 1", "APPEND b 1"))
			at("after the retry")
			second := a.apply(t.Context(), commandsIn(0, "APPEND a 2", "APPEND b 2"))
			if err := a.close(t.Context(), false); first != nil || second != nil || err != nil {
				t.Fatal(first, second, err)
			}
			at("after the cut-over")
			if x, y, n := do(t, "GET a").Str, do(t, "GET b").Str, do(t, "DBSIZE").Int; x != "12" || y != "12" || n != 2 {
				t.Errorf("a is %q and b %q, of %d keys", x, y, n)
			}
			lost := arrival == "before the retry" || arrival == "during the retry"
			if got := a.counts.unchecked.Load(); (got == 2) != lost {
				t.Errorf("%d commands are unchecked", got)
			}
		})
	}

	t.Run("refusals", func(t *testing.T) {
		do(t, "FLUSHALL")
		for want, commands := range map[string][]psync.Command{
			`LPUSH "k" failed on the target: WRONGTYPE`: commandsIn(1, "SET k v", "LPUSH k v"),
			`INCR failed on the target: ERR wrong`:      commandsIn(0, "SET k v", "INCR"),
			`SELECT "99" failed`:                        commandsIn(99, "SET k v"),
		} {
			a := newApplier(direct, endpoint.Shard{}, new(counts))
			if err := a.apply(t.Context(), commands); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %s", err, want)
			}
			if err := a.close(t.Context(), false); err != nil || do(t, "DBSIZE").Int != 0 {
				t.Errorf("%s: keys remain in database 0; %v", want, err)
			}
		}
	})

	t.Run("flushed target", func(t *testing.T) {
		a := newApplier(direct, endpoint.Shard{}, new(counts))
		defer a.close(t.Context(), false)
		if err := a.apply(t.Context(), commandsIn(0, "INCR n")); err != nil {
			t.Fatal(err)
		}
		do(t, "FLUSHALL")
		if err := a.apply(t.Context(), commandsIn(0, "INCR n")); err == nil || !strings.Contains(err.Error(), "was flushed") {
			t.Error(err)
		}
	})
}

func TestReplicatedErrorIsNoRefusal(t *testing.T) {
	for text, refused := range map[string]bool{"ERR non scaling filter is full": false, "ERR the Bloom filter would exceed maxmemory": true} {
		if err := firstRefusal([][]string{{"BF.ADD", "f", "a"}}, []client.Value{{Kind: client.KindError, Str: text}}); (err != nil) != refused {
			t.Errorf("%s: got %v", text, err)
		}
	}
}
