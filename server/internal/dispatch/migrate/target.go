package migrate

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
)

const (
	maxLineBytes = 4 << 10  // of a reply of the target
	writeBytes   = 64 << 10 // the target must accept this much within each timeout, as in Redis
)

var (
	errConnect = errors.New("IOERR error or timeout connecting to the client") // Redis's text
	errWrite   = errors.New("IOERR error or timeout writing to target instance")
	errRead    = errors.New("IOERR error or timeout reading to target instance")
	errRefused = errors.New("ERR Target instance replied with error")
	errAborted = errors.New("TRYAGAIN a watched key of the target has changed")
)

// isConflict reports whether a RESTORE has failed because the target's key exists, or has changed.
func isConflict(err error) bool {
	return errors.Is(err, errAborted) || strings.HasPrefix(err.Error(), errRefused.Error()+": BUSYKEY ")
}

// The lines that the target's replies consist of, other than errors.
const (
	replyOK      = "+OK"
	replyQueued  = "+QUEUED"
	replyResults = "*1" // the header of EXEC's reply
	replyAborted = "*-1"
)

// target is the connection of one call. Unlike Redis, a node keeps none for later calls, which would inherit its login.
type target struct {
	conn    net.Conn
	timeout time.Duration
	in      *bufio.Reader
	out     *bufio.Writer
	close   func()
	inMulti bool
}

// connect returns a connection that is ready for RESTORE.
func connect(ctx context.Context, call *Call, tlsFor func(host string) *tls.Config) (*target, error) {
	host, _, _ := net.SplitHostPort(call.Addr)
	if host == "" { // Go would dial this machine
		return nil, errConnect
	}
	dialing, cancel := context.WithTimeout(ctx, call.Timeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(dialing, "tcp", call.Addr)
	if err != nil {
		return nil, errConnect
	}
	// Closing with a reset drops an unsent RESTORE, and spares a loop of calls from running out of ports in TIME_WAIT.
	_ = conn.(*net.TCPConn).SetLinger(0)
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	t := &target{conn: conn, timeout: call.Timeout, close: func() { stop(); conn.Close() }}
	if conf := tlsFor(host); conf != nil {
		secure := tls.Client(conn, conf)
		if err := secure.HandshakeContext(dialing); err != nil {
			t.close()
			return nil, fmt.Errorf("%w: TLS: %s", errConnect, command.Preview([]byte(err.Error())))
		}
		t.conn = secure
	}
	t.in, t.out = bufio.NewReaderSize(t.conn, maxLineBytes), bufio.NewWriterSize(t, writeBytes)
	if err := t.prepare(call); err != nil {
		t.close()
		return nil, err
	}
	return t, nil
}

// prepare logs in and selects the database. It awaits the replies, so that no key lands in the wrong database.
func (t *target) prepare(call *Call) error {
	if call.Auth != nil {
		t.write(append([][]byte{[]byte("AUTH")}, call.Auth...)...)
		if err := t.await(replyOK); err != nil {
			return err
		}
	}
	t.write([]byte("SELECT"), strconv.AppendInt(nil, call.DB, 10))
	return t.await(replyOK)
}

// begin watches a key, and starts a transaction. It awaits the replies, so that no RESTORE runs outside of one.
func (t *target) begin(key []byte, asking bool) error {
	if asking { // for a slot that a Redis Cluster node is importing
		t.write([]byte("ASKING"))
	}
	t.write([]byte("WATCH"), key)
	t.write([]byte("MULTI"))
	if asking {
		if err := t.await(replyOK); err != nil && !errors.Is(err, errRefused) { // other servers refuse it
			return err
		}
	}
	watchErr := t.await(replyOK)
	if watchErr != nil && !errors.Is(watchErr, errRefused) {
		return watchErr
	}
	err := t.await(replyOK)
	if t.inMulti = err == nil; t.inMulti {
		return watchErr
	}
	return err
}

// commit runs the transaction, whose only command has been written.
func (t *target) commit() error {
	t.write([]byte("EXEC"))
	t.inMulti = false
	queueErr := t.await(replyQueued)
	if queueErr != nil && !errors.Is(queueErr, errRefused) {
		return queueErr
	}
	switch err := t.await(replyResults); {
	case err == nil:
		return cmp.Or(t.await(replyOK), queueErr)
	case errors.Is(err, errRefused):
		return cmp.Or(queueErr, err)
	default:
		return err
	}
}

// discard ends a transaction that was not committed. If that fails, later commands get no acknowledgement.
func (t *target) discard() {
	if t.inMulti {
		t.inMulti = false
		t.write([]byte("DISCARD"))
		if t.await(replyOK) != nil {
			t.close()
		}
	}
}

// Write implements io.Writer for t.out.
func (t *target) Write(p []byte) (written int, err error) {
	for chunk := range slices.Chunk(p, writeBytes) {
		_ = t.conn.SetWriteDeadline(time.Now().Add(t.timeout))
		n, err := t.conn.Write(chunk)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

// write buffers a command, without copying a large argument. The next await reports any error.
func (t *target) write(args ...[]byte) {
	fmt.Fprintf(t.out, "*%d\r\n", len(args))
	for _, arg := range args {
		fmt.Fprintf(t.out, "$%d\r\n", len(arg))
		_, _ = t.out.Write(arg)
		_, _ = t.out.WriteString("\r\n")
	}
}

// await sends the buffered commands, and reads one line of a reply.
func (t *target) await(want string) error {
	if t.out.Flush() != nil {
		return errWrite
	}
	_ = t.conn.SetReadDeadline(time.Now().Add(t.timeout))
	return readReply(t.in, want)
}

// readReply reads one line, which must fit into the reader's buffer. For an error reply it wraps errRefused.
func readReply(in *bufio.Reader, want string) error {
	b, _ := in.ReadSlice('\n')
	switch line, whole := strings.CutSuffix(string(b), "\r\n"); {
	case !whole:
	case line == want:
		return nil
	case line == replyAborted && want == replyResults:
		return errAborted
	case strings.HasPrefix(line, "-"):
		return fmt.Errorf("%w: %s", errRefused, command.OneLine(line[1:]))
	}
	return errRead
}
