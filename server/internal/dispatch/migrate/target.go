package migrate

import (
	"bufio"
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
	errSelf    = errors.New("ERR Target instance is the same database of this cluster")
)

// target is the connection of one call. Unlike Redis, a node keeps none for later calls, which would inherit its login.
type target struct {
	conn    net.Conn
	timeout time.Duration
	in      *bufio.Reader
	out     *bufio.Writer
	close   func()
}

// connect returns a connection that is ready for RESTORE.
func connect(ctx context.Context, call *Call, opt Options) (*target, error) {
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
	if conf := opt.TLS(host); conf != nil {
		secure := tls.Client(conn, conf)
		if err := secure.HandshakeContext(dialing); err != nil {
			t.close()
			return nil, fmt.Errorf("%w: TLS: %s", errConnect, command.Preview([]byte(err.Error())))
		}
		t.conn = secure
	}
	t.in, t.out = bufio.NewReaderSize(t.conn, maxLineBytes), bufio.NewWriterSize(t, writeBytes)
	if err := t.prepare(call, opt); err != nil {
		t.close()
		return nil, err
	}
	return t, nil
}

// prepare logs in and selects the database. It awaits the replies, so that no key lands in the wrong database.
func (t *target) prepare(call *Call, opt Options) error {
	if call.Auth != nil {
		t.write(append([][]byte{[]byte("AUTH")}, call.Auth...)...)
		if err := t.awaitOK(); err != nil {
			return err
		}
	}
	t.write([]byte("SELECT"), strconv.AppendInt(nil, call.DB, 10))
	if err := t.awaitOK(); err != nil || !call.Replace || call.DB != int64(call.Source.DB) {
		return err
	}
	// Restoring a key over itself would undo concurrent writes. An address cannot rule that out: it may be a proxy's.
	t.write([]byte("CLUSTER"), []byte("MYID"))
	id, err := t.await()
	if err != nil && strings.HasSuffix(err.Error(), command.ErrClusterDisabled) { // --client-mode standalone, or Redis
		t.write([]byte("CLUSTER"), []byte("ADMIN"), []byte("MYID"))
		id, err = t.await()
	}
	switch {
	case errors.Is(err, errRefused):
		return nil
	case err == nil && opt.IsMember(id[1:]):
		return errSelf
	}
	return err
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

// await sends the buffered commands, and reads one reply.
func (t *target) await() (string, error) {
	if t.out.Flush() != nil {
		return "", errWrite
	}
	_ = t.conn.SetReadDeadline(time.Now().Add(t.timeout))
	return readReply(t.in)
}

// awaitOK takes only +OK for an acknowledgement.
func (t *target) awaitOK() error {
	reply, err := t.await()
	if err == nil && reply != "+OK" {
		return errRead
	}
	return err
}

// readReply returns the type byte and the text of a simple string, or of a bulk string of one line. For an error reply
// it wraps errRefused. Anything else is errRead.
func readReply(in *bufio.Reader) (string, error) {
	switch line := readLine(in); {
	case line == "":
	case line[0] == '+':
		return line, nil
	case line[0] == '-':
		return "", fmt.Errorf("%w: %s", errRefused, command.OneLine(line[1:]))
	case line[0] == '$':
		if text := readLine(in); text != "" && line[1:] == strconv.Itoa(len(text)) {
			return "$" + text, nil
		}
	}
	return "", errRead
}

// readLine returns "" unless a whole line fits into the reader's buffer.
func readLine(in *bufio.Reader) string {
	b, _ := in.ReadSlice('\n')
	if line, ok := strings.CutSuffix(string(b), "\r\n"); ok {
		return line
	}
	return ""
}
