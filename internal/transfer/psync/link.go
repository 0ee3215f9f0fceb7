package psync

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
)

const (
	bufferBytes  = 256 << 10 // also limits a line of the protocol
	eofMarkBytes = 40        // of the random delimiter that ends a diskless transfer

	// silenceTimeout is Redis's default repl-timeout. An idle source sends a PING every 10 s, and one that prepares a
	// snapshot a newline every second.
	silenceTimeout = time.Minute

	// valkeyVersion is the newest Valkey whose RDB format is known. Valkey picks the format by its replica's version,
	// and aborts the transfer at a value that the format cannot express.
	valkeyVersion = "9.2.0"
)

// ErrForbidden is wrapped when the source does not offer PSYNC, or not to this user.
var ErrForbidden = errors.New("the source refuses PSYNC")

// link is one replication connection.
type link struct {
	conn   net.Conn
	in     *bufio.Reader
	detach func() bool
}

// newLink returns a link that is closed when ctx ends.
func newLink(ctx context.Context, conn net.Conn) *link {
	return &link{
		conn:   conn,
		in:     bufio.NewReaderSize(timeoutReader{conn}, bufferBytes),
		detach: context.AfterFunc(ctx, func() { conn.Close() }),
	}
}

type timeoutReader struct{ conn net.Conn }

func (r timeoutReader) Read(p []byte) (int, error) {
	if err := r.conn.SetReadDeadline(time.Now().Add(silenceTimeout)); err != nil {
		return 0, err
	}
	n, err := r.conn.Read(p)
	if errors.Is(err, io.EOF) {
		err = errors.New("the source closed the connection")
	}
	return n, err
}

func (l *link) close() {
	l.detach()
	l.conn.Close()
}

func (l *link) send(args ...string) error {
	request := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, arg := range args {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
	}
	if err := l.conn.SetWriteDeadline(time.Now().Add(silenceTimeout)); err != nil {
		return err
	}
	_, err := l.conn.Write(request)
	return err
}

func (l *link) do(args ...string) (string, error) {
	if err := l.send(args...); err != nil {
		return "", err
	}
	return readLine(l.in)
}

// readLine skips keepalive newlines, and returns an error reply as a *client.ServerError.
func readLine(in *bufio.Reader) (string, error) {
	for {
		raw, err := in.ReadSlice('\n')
		if err != nil {
			return "", err
		}
		line := strings.TrimRight(string(raw), "\r\n")
		if text, refused := strings.CutPrefix(line, "-"); refused {
			text, _, _ = strings.Cut(text, ", with args beginning with") // those of AUTH are secret
			return "", &client.ServerError{Text: text}
		}
		if line != "" {
			return line, nil
		}
	}
}

// handshake logs in, and announces this replica. It announces no separate RDB channel, so the source uses this
// connection for both the snapshot and the stream. Nor does it announce a codec, so Valkey compresses neither.
func (l *link) handshake(auth []string, follow bool) error {
	if auth != nil {
		if _, err := l.do(auth...); err != nil {
			return fmt.Errorf("authentication failed: %w", err)
		}
	}
	// A user who may not send REPLCONF cannot acknowledge, and would be disconnected.
	if _, err := l.do("REPLCONF", "listening-port", "0"); err != nil {
		return classifyRefusal(err)
	}
	optional := [][]string{
		{"CLIENT", "SETNAME", "cachectl-import"},
		{"REPLCONF", "capa", "eof", "capa", "psync2"},
		{"REPLCONF", "version", valkeyVersion},
	}
	if !follow {
		optional = append(optional, []string{"REPLCONF", "rdb-only", "1"}) // the source need not buffer its writes
	}
	for _, args := range optional {
		if _, err := l.do(args...); err != nil && !errors.As(err, new(*client.ServerError)) {
			return err
		}
	}
	return nil
}

// classifyRefusal marks an error reply with ErrForbidden, unless it is about the login or a temporary state. Hosted
// services word their refusals in many ways.
func classifyRefusal(err error) error {
	refusal, ok := errors.AsType[*client.ServerError](err)
	if !ok {
		return err
	}
	switch refusal.Code() {
	case "NOAUTH", "LOADING", "BUSY", "NOMASTERLINK", "MASTERDOWN":
		return err
	}
	return fmt.Errorf("%w: %w", ErrForbidden, err)
}

// fullSync requests a snapshot, and returns its replication ID and offset.
func (l *link) fullSync() (id string, offset int64, err error) {
	reply, err := l.do("PSYNC", "?", "-1")
	if err != nil {
		return "", 0, classifyRefusal(err)
	}
	if _, err := fmt.Sscanf(reply, "+FULLRESYNC %s %d", &id, &offset); err != nil || offset < 0 {
		return "", 0, fmt.Errorf("unexpected reply to PSYNC: %.80q", reply)
	}
	return id, offset, nil
}

var errNoBacklog = errors.New("the source has restarted, or no longer has the missed writes: " +
	"raise its repl-backlog-size and client-output-buffer-limit for replicas, and import again")

// partialSync continues the stream after offset, and returns its replication ID, which a failover changes.
func (l *link) partialSync(id string, offset int64) (string, error) {
	reply, err := l.do("PSYNC", id, strconv.FormatInt(offset+1, 10))
	switch status, newID, _ := strings.Cut(reply, " "); {
	case err != nil:
		return "", err
	case status != "+CONTINUE":
		return "", errNoBacklog
	case newID != "":
		return newID, nil
	}
	return id, nil
}

// copySnapshot copies an RDB transfer without its framing, and consumes nothing after it. A disk-based transfer begins
// with its length, and a diskless one with a delimiter that also ends it.
func copySnapshot(w io.Writer, in *bufio.Reader) error {
	header, err := readLine(in)
	if err != nil {
		return err
	}
	if mark, ok := strings.CutPrefix(header, "$EOF:"); ok && len(mark) == eofMarkBytes {
		return copyUntil(w, in, []byte(mark))
	}
	size, err := strconv.ParseInt(header[1:], 10, 64)
	if header[0] != '$' || err != nil || size < 0 {
		return fmt.Errorf("unexpected header %.80q", header)
	}
	_, err = io.CopyN(w, in, size)
	return err
}

func copyUntil(w io.Writer, in *bufio.Reader, mark []byte) error {
	for {
		if _, err := in.Peek(len(mark)); err != nil {
			return err
		}
		window, _ := in.Peek(in.Buffered())
		data, _, found := bytes.Cut(window, mark)
		if !found {
			data = window[:len(window)-len(mark)+1] // the rest may be the start of the mark
		}
		if _, err := w.Write(data); err != nil {
			return err
		}
		if found {
			_, err := in.Discard(len(data) + len(mark))
			return err
		}
		_, _ = in.Discard(len(data)) // they are buffered
	}
}
