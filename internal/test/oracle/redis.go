// Package oracle supports differential testing against a real redis-server. It starts the server, generates random
// commands, and decides which replies are equivalent.
//
// It must not depend on ringcache's server, so that it can test both the command table and whole clusters.
package oracle

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// These timeouts make a test fail rather than hang.
const (
	startTimeout   = time.Minute
	requestTimeout = time.Minute
)

// StartRedis runs the reference redis-server with extra flags until the test ends. If the required version is missing,
// the test is skipped, or fails in CI.
func StartRedis(t testing.TB, options ...string) (addr string) {
	t.Helper()
	_, version := testenv.ReferenceRedis(t)
	addr = testenv.RedisServer(t, options...)
	recordVersion(t, addr, version)
	return addr
}

// Conn is a client connection that returns raw replies. It is not safe for concurrent use.
type Conn struct {
	nc        net.Conn
	r         *bufio.Reader
	reference bool        // the server was started by StartRedis
	older     bool        // the server is Redis 7.0, so Conn emulates 7.2
	sent      [][][]byte  // commands awaiting a reply from the reference server
	head      *streamHead // saved before an XSETID on Redis 7.0
}

// Dial connects to a server.
func Dial(addr string) (*Conn, error) {
	nc, err := net.DialTimeout("tcp", addr, startTimeout)
	if err != nil {
		return nil, err
	}
	version, model := serverVersions.Load(addr)
	return &Conn{nc: nc, r: bufio.NewReader(nc), reference: model, older: model && version != testenv.TargetVersion}, nil
}

// Close closes the connection.
func (c *Conn) Close() { _ = c.nc.Close() }

// Do sends one command and returns its reply, raw.
func (c *Conn) Do(args ...[]byte) ([]byte, error) {
	if err := c.Send(args...); err != nil {
		return nil, err
	}
	return c.Receive()
}

// Send sends one command.
func (c *Conn) Send(args ...[]byte) error {
	if c.older {
		if err := c.saveStreamHead(args); err != nil {
			return err
		}
	}
	if c.reference {
		c.sent = append(c.sent, args)
	}
	return c.send(args)
}

// do is Do without version emulation.
func (c *Conn) do(args ...[]byte) ([]byte, error) {
	if err := c.send(args); err != nil {
		return nil, err
	}
	return c.receive()
}

// Load runs commands as one pipeline, without version emulation, and discards their replies.
func (c *Conn) Load(commands [][][]byte) error {
	if err := c.send(commands...); err != nil {
		return err
	}
	for range commands {
		if _, err := c.receive(); err != nil {
			return err
		}
	}
	return nil
}

func (c *Conn) send(commands ...[][]byte) error {
	if err := c.nc.SetWriteDeadline(time.Now().Add(requestTimeout)); err != nil {
		return err
	}
	var p []byte
	for _, args := range commands {
		p = fmt.Appendf(p, "*%d\r\n", len(args))
		for _, a := range args {
			p = fmt.Appendf(p, "$%d\r\n%s\r\n", len(a), a)
		}
	}
	_, err := c.nc.Write(p)
	return err
}

// Receive returns the next reply, raw.
func (c *Conn) Receive() ([]byte, error) {
	reply, err := c.receive()
	if err != nil || !c.reference {
		return reply, err
	}
	args := c.sent[0]
	c.sent = c.sent[1:]
	if c.older {
		return c.emulate72(args, reply)
	}
	return olderDump(args, reply), nil
}

func (c *Conn) receive() ([]byte, error) {
	if err := c.nc.SetReadDeadline(time.Now().Add(requestTimeout)); err != nil {
		return nil, err
	}
	return ReadReply(c.r, nil)
}

// Readable reports whether data or EOF arrives within the given time.
func (c *Conn) Readable(within time.Duration) bool {
	if err := c.nc.SetReadDeadline(time.Now().Add(within)); err != nil {
		return true
	}
	_, err := c.r.Peek(1)
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

var errReply = errors.New("not a reply")

// ReadReply reads one whole reply, of RESP2 or RESP3, and appends its bytes to dst.
func ReadReply(r *bufio.Reader, dst []byte) ([]byte, error) {
	line, err := r.ReadBytes('\n')
	if err != nil {
		return dst, err
	}
	dst = append(dst, line...)
	if len(line) < 3 {
		return dst, errReply
	}
	kind, rest := line[0], string(line[1:len(line)-2])
	switch kind {
	case '+', '-', ':', ',', '#', '(', '_':
		return dst, nil
	}
	n, err := strconv.Atoi(rest)
	if err != nil {
		return dst, fmt.Errorf("%w: %q", errReply, line)
	}
	switch kind {
	case '$', '=', '!':
		if n < 0 {
			return dst, nil
		}
		body := make([]byte, n+2)
		_, err := io.ReadFull(r, body)
		return append(dst, body...), err
	case '*', '~', '>', '%', '|':
		if kind == '%' || kind == '|' {
			n *= 2
		}
		if kind == '|' {
			n++ // attributes are followed by the actual reply
		}
		for range n {
			if dst, err = ReadReply(r, dst); err != nil {
				return dst, err
			}
		}
		return dst, nil
	}
	return dst, fmt.Errorf("%w: %q", errReply, line)
}
