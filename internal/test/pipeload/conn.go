package pipeload

import (
	"bufio"
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"time"
)

// timeout bounds each wait. It exceeds the deadlines of the nodes and the length of any fault, so it only ends a hang.
const timeout = 3 * time.Minute

// conn is a RESP2 client that never retries.
type conn struct {
	net.Conn
	id      int
	rd      *bufio.Reader
	digests map[string]string // of the scripts sent so far; nil unless the client uses EVALSHA
}

func newConn(nc net.Conn) *conn { return &conn{Conn: nc, rd: bufio.NewReader(nc)} }

type replyError string

func (e replyError) Error() string { return string(e) }

func (c *conn) write(requests ...[]string) error {
	var p []byte
	for _, args := range requests {
		p = fmt.Appendf(p, "*%d\r\n", len(args))
		for _, arg := range c.useDigest(args) {
			p = fmt.Appendf(p, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	_ = c.SetWriteDeadline(time.Now().Add(timeout)) // Write reports a closed connection
	_, err := c.Write(p)
	return err
}

// useDigest turns a repeated EVAL into EVALSHA, as ioredis does.
func (c *conn) useDigest(args []string) []string {
	if c.digests == nil || args[0] != "EVAL" {
		return args
	}
	if digest, sent := c.digests[args[1]]; sent {
		return slices.Concat([]string{"EVALSHA", digest}, args[2:])
	}
	sum := sha1.Sum([]byte(args[1]))
	c.digests[args[1]] = hex.EncodeToString(sum[:])
	return args
}

// read returns the next reply: nil, or an int, string, replyError or []any.
func (c *conn) read() (any, error) {
	if c.rd.Buffered() == 0 {
		_ = c.SetReadDeadline(time.Now().Add(timeout)) // Read reports a closed connection
	}
	line, err := c.rd.ReadString('\n')
	if err != nil {
		return nil, err
	}
	rest := line[1 : len(line)-2]
	switch line[0] {
	case '+':
		return rest, nil
	case '-':
		return replyError(rest), nil
	}
	n, err := strconv.Atoi(rest)
	switch {
	case err != nil || line[0] == ':':
		return n, err
	case n < 0:
		return nil, nil
	case line[0] == '$':
		p := make([]byte, n+2)
		_, err = io.ReadFull(c.rd, p)
		return string(p[:n]), err
	default:
		return c.readAll(n)
	}
}

// readAll returns the next n replies, or those before an error.
func (c *conn) readAll(n int) (replies []any, err error) {
	for range n {
		reply, err := c.read()
		if err != nil {
			return replies, err
		}
		replies = append(replies, reply)
	}
	return replies, nil
}

// do sends one pipeline, and returns its replies.
func (c *conn) do(requests ...[]string) ([]any, error) {
	if err := c.write(requests...); err != nil {
		return nil, err
	}
	return c.readAll(len(requests))
}
