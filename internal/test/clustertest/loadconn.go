package clustertest

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/test/oracle"
)

// loadConn is a minimal client for recording histories. Unlike a client library, it never retries, and it distinguishes
// unsent requests from those with an unknown outcome.
type loadConn struct {
	nc net.Conn
	r  *bufio.Reader
}

// reply is a scalar RESP reply.
type reply struct {
	kind byte // RESP type byte
	text string
	n    int64
	null bool
}

// errNotSent means that the server cannot have received the complete request.
var errNotSent = errors.New("not sent")

func dialLoadConn(addr string, timeout time.Duration) (*loadConn, error) {
	nc, err := net.DialTimeout("tcp", addr, timeout)
	if err != nil {
		return nil, err
	}
	return &loadConn{nc, bufio.NewReader(nc)}, nil
}

// do sends a command and reads its reply.
func (c *loadConn) do(timeout time.Duration, args ...string) (reply, error) {
	if err := c.nc.SetDeadline(time.Now().Add(timeout)); err != nil {
		return reply{}, fmt.Errorf("%w: %w", errNotSent, err)
	}
	p := fmt.Appendf(nil, "*%d\r\n", len(args))
	for _, a := range args {
		p = fmt.Appendf(p, "$%d\r\n%s\r\n", len(a), a)
	}
	if n, err := c.nc.Write(p); err != nil {
		if n < len(p) {
			return reply{}, fmt.Errorf("%w: %w", errNotSent, err)
		}
		return reply{}, err
	}
	raw, err := oracle.ReadReply(c.r, nil)
	if err != nil {
		return reply{}, err
	}
	return parseReply(raw)
}

func parseReply(raw []byte) (reply, error) {
	head, body, ok := strings.Cut(string(raw), "\r\n")
	if !ok || head == "" {
		return reply{}, fmt.Errorf("not a reply: %q", raw)
	}
	r := reply{kind: head[0], text: head[1:]}
	switch r.kind {
	case '+', '-':
		return r, nil
	case '_':
		r.null = true
		return r, nil
	case ':':
		n, err := strconv.ParseInt(r.text, 10, 64)
		r.n = n
		return r, err
	case '$':
		n, err := strconv.Atoi(r.text)
		switch {
		case err != nil:
			return reply{}, err
		case n == -1:
			r.null, r.text = true, ""
		case len(body) != n+2:
			return reply{}, fmt.Errorf("not a reply: %q", raw)
		default:
			r.text = body[:n]
		}
		return r, nil
	}
	return reply{}, fmt.Errorf("not a reply to such a command: %q", raw)
}

func (c *loadConn) close() { c.nc.Close() }
