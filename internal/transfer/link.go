package transfer

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
	"github.com/ringcache/ringcache/server/resp"
)

const (
	// replyBufferBytes is also the limit of one reply.
	replyBufferBytes = 64 << 10
	// slowestBytesPerSecond extends the timeout for a large value, which the target must decode and replicate.
	slowestBytesPerSecond = 1 << 20
)

// link is a connection to the target for commands that reply with OK. Unlike client.Conn, it sends a value that is
// in chunks, and keeps the replies that precede a failure.
type link struct {
	target  *Target
	conn    net.Conn // nil while disconnected
	node    int32    // index in target.nodes
	replies *bufio.Reader
	db      int
	unwatch func() bool
	retire  func(conn net.Conn, addr string) // takes over a connection whose requests may still run
}

// connect opens the connection, which closes when ctx ends.
func (l *link) connect(ctx context.Context) error {
	probe, node, err := l.target.dial(ctx)
	if err != nil {
		return err
	}
	_ = probe.Close()
	login := l.target.login
	e := endpoint.Endpoint{Addr: l.target.nodes[node].addr, User: login.User, Password: login.Password, TLS: login.TLSConfig, Dialer: login.Dialer}
	var conn net.Conn
	if path, ok := strings.CutPrefix(e.Addr, "unix:"); ok {
		conn, err = new(net.Dialer).DialContext(ctx, "unix", path)
	} else {
		conn, err = e.DialSocket(ctx)
	}
	if err != nil {
		return err
	}
	l.conn, l.node, l.replies, l.db = conn, node, bufio.NewReaderSize(conn, replyBufferBytes), 0
	l.unwatch = context.AfterFunc(ctx, func() { closeSocket(conn) })
	if auth := e.AuthCommand(); auth != nil {
		// If the probe got in without a password although AUTH is refused, its certificate names the user.
		if err := l.call(auth...); err != nil && (e.Password != "" || !Refused(err)) {
			return err
		}
	}
	return l.target.announceImporter(l.call)
}

// DialSocket connects to any node and logs in, for a caller that speaks the protocol itself.
func (t *Target) DialSocket(ctx context.Context) (net.Conn, error) {
	l := link{target: t}
	if err := l.connect(ctx); err != nil {
		l.close()
		return nil, err
	}
	l.unwatch()
	return l.conn, nil
}

func (l *link) close() {
	if l.conn != nil {
		l.unwatch()
		closeSocket(l.conn)
		l.conn = nil
	}
}

// socketOf returns conn without TLS.
func socketOf(conn net.Conn) net.Conn {
	if secured, ok := conn.(*tls.Conn); ok {
		return secured.NetConn()
	}
	return conn
}

// closeSocket discards unsent requests, so that they cannot arrive after their retry and after later writes.
func closeSocket(conn net.Conn) {
	if tcp, ok := socketOf(conn).(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = socketOf(conn).Close()
}

// awaitClose half-closes conn, and reports whether the node closes it before ctx ends. A node does that when it has
// finished or dropped all requests, or has died.
func awaitClose(ctx context.Context, conn net.Conn) bool {
	defer closeSocket(conn)
	defer context.AfterFunc(ctx, func() { closeSocket(conn) })()
	socket := socketOf(conn)
	if half, ok := socket.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
	_ = socket.SetReadDeadline(time.Time{})
	_, err := io.Copy(io.Discard, socket)
	return err == nil || errors.Is(err, syscall.ECONNRESET)
}

func (l *link) call(args ...string) error {
	var w resp.Writer
	w.Array(len(args))
	for _, arg := range args {
		w.BulkString(arg)
	}
	if err := l.write(w.B); err != nil {
		return err
	}
	return readOK(l.replies)
}

// write sends requests, and sets the deadline for their replies.
func (l *link) write(chunks ...[]byte) error {
	size := 0
	for _, chunk := range chunks {
		for part := range slices.Chunk(chunk, slowestBytesPerSecond) {
			_ = l.conn.SetWriteDeadline(time.Now().Add(queryTimeout)) // if this fails, so does Write
			if _, err := l.conn.Write(part); err != nil {
				return err
			}
		}
		size += len(chunk)
	}
	return l.conn.SetReadDeadline(time.Now().Add(queryTimeout + transferTime(int64(size))))
}

// readOK reads one reply. Unless the error is a *client.ServerError, the connection is unusable.
func readOK(r *bufio.Reader) error {
	line, err := r.ReadSlice('\n')
	switch {
	case err != nil:
		return err
	case string(line) == "+OK\r\n":
		return nil
	case line[0] == '-':
		return &client.ServerError{Text: string(bytes.TrimSpace(line[1:]))}
	}
	return fmt.Errorf("unexpected reply %.40q", line)
}

// send makes one attempt to have all keys of b acknowledged.
func (l *link) send(ctx context.Context, b *batch) error {
	err := l.roundTrip(ctx, b)
	if err != nil && l.conn != nil {
		if addr := l.target.nodes[l.node].addr; !Refused(err) {
			l.target.avoid(l.node)
			l.unwatch()
			l.retire(l.conn, addr)
			l.conn, err = nil, fmt.Errorf("write to the target %s: %w", addr, err)
		}
		l.close()
	}
	return err
}

func (l *link) roundTrip(ctx context.Context, b *batch) (failure error) {
	if l.conn == nil {
		if err := l.connect(ctx); err != nil {
			return err
		}
	}
	if l.db != b.db { // not pipelined: after a refusal, the keys would go to the wrong database
		if err := l.call("SELECT", strconv.Itoa(b.db)); err != nil {
			return fmt.Errorf("select database %d: %w", b.db, err)
		}
		l.db = b.db
	}
	broken := l.write(b.chunks()...)
	for i := range b.requests {
		r, err := &b.requests[i], broken
		if err == nil {
			err = readOK(l.replies)
		}
		if err == nil {
			r.state = acknowledged
			continue
		}
		if !Refused(err) {
			r.state = max(r.state, inDoubt)
		}
		if !errors.As(err, new(*client.ServerError)) {
			broken = err
		} else if failure == nil && r.state != acknowledged {
			failure = b.keyError(r, err)
		}
	}
	if failure == nil {
		return broken
	}
	return failure
}
