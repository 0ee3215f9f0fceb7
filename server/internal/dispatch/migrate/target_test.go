package migrate

import (
	"bufio"
	"errors"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func FuzzReadReply(f *testing.F) {
	for _, seed := range []string{"+OK\r\n", "+OK\n", "-ERR a\rb\r\n", "$2\r\nOK\r\n", "$-1\r\n", "\r\n", "*1\r\n", strings.Repeat("+", 3*maxLineBytes)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, input string) {
		r := strings.NewReader(input)
		err := readReply(bufio.NewReaderSize(r, maxLineBytes), replyOK)
		switch {
		case (err == nil) != strings.HasPrefix(input, "+OK\r\n"):
			t.Errorf("got %v", err)
		case err != nil && strings.ContainsAny(err.Error(), "\r\n"):
			t.Errorf("the error %q would break the client's framing", err)
		case len(input)-r.Len() > maxLineBytes:
			t.Errorf("read %d bytes", len(input)-r.Len())
		}
	})
}

// The timeout applies to each chunk of a value, and to the whole of a reply.
func TestTimeouts(t *testing.T) {
	for _, tc := range []struct {
		readBytes, replyBytes int // per half of the timeout
		want                  error
	}{{writeBytes, 5, nil}, {1, 5, errWrite}, {writeBytes, 1, errRead}} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			tg := &target{conn: near, timeout: time.Second, in: bufio.NewReader(near)}
			tg.out = bufio.NewWriterSize(tg, writeBytes)
			const size = 10 * writeBytes
			done := make(chan struct{})
			go func() {
				defer close(done)
				tick := time.Tick(tg.timeout / 2)
				for got := 0; got < size; got += tc.readBytes {
					<-tick
					if _, err := far.Read(make([]byte, tc.readBytes)); err != nil {
						return
					}
				}
				for rest := []byte("+OK\r\n"); len(rest) > 0; rest = rest[tc.replyBytes:] {
					<-tick
					far.Write(rest[:tc.replyBytes])
				}
			}()
			tg.out.Write(make([]byte, size))
			if err := tg.await(replyOK); !errors.Is(err, tc.want) {
				t.Errorf("%+v: got %v", tc, err)
			}
			near.Close()
			<-done
		})
	}
}
