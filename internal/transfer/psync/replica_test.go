package psync

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// script is a source that plays one dialogue on each connection. A line with "> " is a command that it expects, "< " is
// what it sends, and "hang" keeps the connection open. It accepts the handshake unless the dialogue says otherwise.
type script struct {
	t         *testing.T
	dialogues [][]string
}

func (s *script) AuthCommand() []string { return []string{"AUTH", "secret"} }

func (s *script) DialSocket(context.Context) (net.Conn, error) {
	if len(s.dialogues) == 0 {
		return nil, os.ErrNotExist
	}
	near, far := net.Pipe()
	go s.play(far, s.dialogues[0])
	s.dialogues = s.dialogues[1:]
	return near, nil
}

func (s *script) play(conn net.Conn, dialogue []string) {
	defer conn.Close()
	in := NewStream(conn, 0, 0)
	for _, line := range dialogue {
		switch kind, text, _ := strings.Cut(line, " "); kind {
		case "hang":
			io.Copy(io.Discard, conn)
		case "<":
			io.WriteString(conn, text)
		default:
			for {
				args, err := in.readArgs()
				got := strings.Join(args, " ")
				if got == text {
					break
				}
				if err != nil || args[0] == "PSYNC" || args[1] == "ACK" {
					s.t.Errorf("the replica sent %q, %v; want %q", got, err, text)
					return
				}
				io.WriteString(conn, "+OK\r\n")
			}
		}
	}
}

func start(t *testing.T, dialogues ...[]string) (*Replica, error) {
	return Start(t.Context(), &script{t, dialogues}, Options{Follow: true, SpoolDir: t.TempDir()})
}

func afterSnapshot(rest ...string) []string {
	return append([]string{"> PSYNC ? -1", "< \n+FULLRESYNC one 100\r\n" + diskless, "> REPLCONF ACK 1"}, rest...)
}

func TestNeverAcknowledgesTheSourcesOffset(t *testing.T) {
	for offset, ack := range map[string]string{"0": "1", "1": "0", "2": "1"} {
		synctest.Test(t, func(t *testing.T) {
			r, _ := start(t, []string{"> PSYNC ? -1", "< +FULLRESYNC one " + offset + "\r\n" + diskless, "> REPLCONF ACK " + ack, "hang"})
			defer r.Close()
			synctest.Wait()
		})
	}
}

func TestAcknowledgesNoWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := start(t, afterSnapshot("< "+encode("DEL a"), "> REPLCONF ACK 1", "> REPLCONF ACK 1", "hang"))
		defer r.Close()
		<-time.After(ackInterval * 3 / 2)
		s, _ := r.Stream(0)
		s.Next()
		synctest.Wait()
		if got, want := r.Lag(), (Lag{100, 20, ackInterval * 3 / 2}); got != want {
			t.Errorf("lag %v, want %v", got, want)
		}
		r.Applied(s.Offset())
		<-time.After(ackInterval)
		synctest.Wait()
		if got := r.Lag(); got != (Lag{Applied: 120}) {
			t.Errorf("lag %v after catching up", got)
		}
	})
}

func TestResumesWithinCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		command := encode("DEL a")
		r, _ := start(t, afterSnapshot("< "+command[:5], "hang"),
			[]string{"> PSYNC one 106", "< -LOADING\r\n"},
			[]string{"> PSYNC one 106", "< +CONTINUE two\r\n" + command[5:9]},
			[]string{"> PSYNC two 110", "< +CONTINUE\r\n" + command[9:], "hang"})
		defer r.Close()
		synctest.Wait()
		s, _ := r.Stream(0)
		if c, err := s.Next(); fmt.Sprint(c) != "{0 [DEL a]}" || r.Reconnects() != 2 || r.ID() != "two" {
			t.Errorf("%v, %v after %d reconnects to %s", c, err, r.Reconnects(), r.ID())
		}
	})
}

func TestSourceFailures(t *testing.T) {
	for want, dialogues := range map[error][][]string{
		errNoBacklog:           {afterSnapshot(), {"> PSYNC one 101", "< +FULLRESYNC two 0\r\n"}},
		os.ErrNotExist:         {afterSnapshot()},
		os.ErrDeadlineExceeded: {{"> PSYNC ? -1", "< +FULLRESYNC one 0\r\n$9\r\nREDIS", "hang"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, _ := start(t, dialogues...)
			<-r.done
			if _, err := io.ReadAll(r.Snapshot()); !errors.Is(err, want) {
				t.Errorf("%v, want %v", err, want)
			}
		})
	}
}

func TestRefusals(t *testing.T) {
	for exchange, forbidden := range map[[2]string]bool{
		{"PSYNC ? -1", "ERR unknown command 'PSYNC'"}:                            true,
		{"REPLCONF listening-port 0", "NOPERM"}:                                  true,
		{"PSYNC ? -1", "NOMASTERLINK"}:                                           false,
		{"AUTH secret", "ERR unknown command, with args beginning with: secret"}: false,
	} {
		_, err := start(t, []string{"> " + exchange[0], "< -" + exchange[1] + "\r\n"})
		if err == nil || errors.Is(err, ErrForbidden) != forbidden || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v", exchange, err)
		}
	}
}

func TestLagSamplesAreBounded(t *testing.T) {
	const n = 3 * maxSamples
	var o offsets
	for i := range int64(n) {
		o.observe(i+1, time.Unix(i, 0))
	}
	if got := o.lag(time.Unix(n, 0)); len(o.pending) > maxSamples || got != (Lag{0, n, n * time.Second}) {
		t.Errorf("%v with %d samples", got, len(o.pending))
	}
}
