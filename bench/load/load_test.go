package load

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// serve starts a server that calls pause and then sends reply for each line.
func serve(t *testing.T, reply string, pause func(n int)) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			nc, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer nc.Close()
				rd := bufio.NewReader(nc)
				for n := 0; ; n++ {
					if _, err := rd.ReadString('\n'); err != nil {
						return
					}
					pause(n)
					if _, err := io.WriteString(nc, reply); err != nil {
						return
					}
				}
			}()
		}
	}()
	return ln.Addr().String()
}

func line(b []byte, _ uint64) []byte { return append(b, "x\n"...) }

// run runs a load until n replies have arrived.
func run(t *testing.T, o Options, n uint64) (*Window, error) {
	t.Helper()
	l, err := Start(context.Background(), o)
	if err != nil {
		t.Fatal(err)
	}
	deadline := time.After(time.Minute)
	for {
		l.mu.Lock()
		have, broken := l.windows[0].Replies, l.err
		l.mu.Unlock()
		if have >= n || broken != nil {
			w := l.Cut()
			return w, l.Stop()
		}
		select {
		case <-deadline:
			t.Fatalf("%d replies in a minute", have)
		case <-time.After(time.Millisecond):
		}
	}
}

// Every request due during a stall counts as late. A closed loop would see only one slow request.
func TestNoCoordinatedOmission(t *testing.T) {
	t.Parallel()
	const stall = 300 * time.Millisecond
	addr := serve(t, "+OK\r\n", func(n int) {
		if n == 50 {
			<-time.After(stall)
		}
	})
	w, err := run(t, Options{Addrs: []string{addr}, Conns: 1, Rate: 1000, Request: line}, 400)
	if err != nil {
		t.Fatal(err)
	}
	late := int64(0)
	for _, bar := range w.Latency.Distribution() {
		if bar.From > int64(stall/3/time.Microsecond) {
			late += bar.Count
		}
	}
	if late < 150 { // about 200 requests wait for over a third of the stall
		t.Errorf("%d requests were late; worst %.1f ms", late, w.Milli(100))
	}
	if worst := w.Milli(100); worst < 290 {
		t.Errorf("the worst took %.1f ms", worst)
	}
}

// A request's full latency counts in its window, even if the reply arrives after the window has closed.
func TestStallBeyondTheWindow(t *testing.T) {
	t.Parallel()
	stalled, goOn := make(chan struct{}), make(chan struct{})
	addr := serve(t, "+OK\r\n", func(n int) {
		if n == 100 {
			close(stalled)
			<-goOn
		}
	})
	l, err := Start(t.Context(), Options{Addrs: []string{addr}, Conns: 1, Rate: 1000, Request: line})
	if err != nil {
		t.Fatal(err)
	}
	<-stalled
	<-time.After(100 * time.Millisecond)
	w := l.Cut()
	const more = 300 * time.Millisecond
	<-time.After(more)
	close(goOn)
	if err := l.Stop(); err != nil {
		t.Fatal(err)
	}
	if n := w.Latency.TotalCount(); n < 190 || w.Replies > 100 || w.Milli(60) < float64(more.Milliseconds()) {
		t.Errorf("%d requests, %d replies; 60%% within %.0f ms, though half of them waited for %v and more", n, w.Replies, w.Milli(60), more)
	}
	if w := newWindow(); !math.IsNaN(w.Milli(99)) {
		t.Errorf("no request took %v ms", w.Milli(99))
	}
}

// Stop reports unanswered requests, including those never sent because the socket was full.
func TestNeverAnswered(t *testing.T) {
	t.Parallel()
	const rate, size = 10_000, 10_000
	stop, stalled := make(chan struct{}), make(chan struct{})
	defer close(stop)
	addr := serve(t, "+OK\r\n", func(n int) {
		if n == 0 {
			close(stalled)
			<-stop
		}
	})
	o := Options{Addrs: []string{addr}, Conns: 1, Rate: rate, Timeout: 50 * time.Millisecond}
	o.Request = func(b []byte, _ uint64) []byte { return append(append(b, make([]byte, size)...), '\n') }
	l, err := Start(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	<-stalled
	began := time.Now()
	<-time.After(time.Second) // long enough to fill the socket buffers
	due := int(time.Since(began).Seconds() * rate)
	err = l.Stop()
	var n int
	if err != nil {
		_, _ = fmt.Sscan(err.Error(), &n)
	}
	if !errors.Is(err, os.ErrDeadlineExceeded) || n < due*9/10 {
		t.Errorf("%v, though %d requests were due", err, due)
	}
}

// Rate is the total over all connections and addresses.
func TestRate(t *testing.T) {
	t.Parallel()
	addrs := []string{serve(t, "$3\r\nabc\r\n", func(int) {}), serve(t, "*2\r\n:1\r\n$-1\r\n", func(int) {})}
	began := time.Now()
	w, err := run(t, Options{Addrs: addrs, Conns: 5, Rate: 5000, Request: line}, 500)
	took := time.Since(began)
	if err != nil || w.Errors != 0 {
		t.Fatal(err, w.FirstError)
	}
	if n := w.Latency.TotalCount(); n < 500 || float64(n) > 5000*took.Seconds()+1 || took < 98*time.Millisecond {
		t.Errorf("%d replies in %v", n, took)
	}
}

// A load that is stopped in the middle of a batch still sends the batch and waits for its replies.
func TestStopInTheMiddle(t *testing.T) {
	started := make(chan *Load, 1)
	o := Options{Addrs: []string{serve(t, "+OK\r\n", func(int) {})}, Conns: 3, Rate: MaxRate, Request: func(b []byte, i uint64) []byte {
		if i == 100 {
			(<-started).cancel()
		}
		return line(b, i)
	}}
	l, err := Start(context.Background(), o)
	if err != nil {
		t.Fatal(err)
	}
	started <- l
	l.done.Wait()
	if err := l.Stop(); err != nil {
		t.Error(err)
	}
}

func TestErrorReplies(t *testing.T) {
	w, err := run(t, Options{Addrs: []string{serve(t, "-ERR no\r\n", func(int) {})}, Conns: 2, Rate: 1000, Request: line}, 20)
	if err != nil || w.Errors != uint64(w.Latency.TotalCount()) || w.FirstError != "ERR no" {
		t.Errorf("%d errors of %d, the first %q; %v", w.Errors, w.Latency.TotalCount(), w.FirstError, err)
	}
}

// Malformed replies and invalid options cause errors.
func TestBroken(t *testing.T) {
	for _, reply := range []string{"what?\r\n", "+OK\n", "$x\r\n", "$99999999999\r\n"} {
		if _, err := run(t, Options{Addrs: []string{serve(t, reply, func(int) {})}, Conns: 3, Rate: 1000, Request: line}, 1<<40); err == nil {
			t.Errorf("malformed reply %q caused no error", reply)
		}
	}
	listening := []string{serve(t, "+OK\r\n", func(int) {})}
	reserved := []string{fmt.Sprintf("127.0.0.1:%d", testenv.FreePort(t))}
	for _, o := range []Options{
		{Conns: 1, Rate: 1, Request: line},
		{Addrs: listening, Rate: 1, Request: line},
		{Addrs: listening, Conns: 1, Request: line},
		{Addrs: listening, Conns: 1, Rate: MaxRate * 2, Request: line},
		{Addrs: listening, Conns: 1, Rate: 1},
		{Addrs: reserved, Conns: 1, Rate: 1, Request: line}, // nobody listens
	} {
		if _, err := Start(context.Background(), o); err == nil {
			t.Errorf("started with %+v", o)
		}
	}
}

func TestSkipReply(t *testing.T) {
	for _, reply := range []string{
		"+OK\r\n", ":1\r\n", "$0\r\n\r\n", "$-1\r\n", "*0\r\n", "*-1\r\n", "*2\r\n*1\r\n:1\r\n$1\r\na\r\n", "%1\r\n+a\r\n:1\r\n", "~1\r\n_\r\n",
		"#t\r\n", ",1.5\r\n", "=5\r\ntxt:a\r\n", "(1\r\n", ">1\r\n+a\r\n",
	} {
		rd := bufio.NewReader(strings.NewReader(reply + "+next\r\n"))
		if message, err := RESP(rd); err != nil || message != "" {
			t.Errorf("%q: %q, %v", reply, message, err)
		}
		if rest, _ := io.ReadAll(rd); string(rest) != "+next\r\n" {
			t.Errorf("%q: %q is left", reply, rest)
		}
	}
	if message, err := RESP(bufio.NewReader(strings.NewReader("*2\r\n-ERR a\r\n-ERR b\r\n"))); err != nil || message != "ERR a" {
		t.Errorf("%q, %v", message, err)
	}
}

func FuzzSkipReply(f *testing.F) {
	f.Add("*2\r\n:1\r\n$3\r\nabc\r\n")
	f.Add("%1\r\n+a\r\n-ERR x\r\n")
	f.Fuzz(func(_ *testing.T, reply string) {
		_, _ = RESP(bufio.NewReader(strings.NewReader(reply)))
	})
}
