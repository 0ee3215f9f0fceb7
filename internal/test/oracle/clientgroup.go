package oracle

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ClientGroup is a set of redis-server clients that may block. It sends one command at a time, and detects which
// blocked clients each command wakes. The server must be Redis 7.2, because 7.0 wakes clients differently.
type ClientGroup struct {
	conns   []*Conn
	ids     []string // from CLIENT ID
	admin   *Conn
	waiting []int // the blocked clients
}

// NewClientGroup connects n clients with RESP version proto.
func NewClientGroup(addr string, n, proto int) (*ClientGroup, error) {
	c := &ClientGroup{}
	for i := range n + 1 {
		conn, err := Dial(addr)
		if err != nil {
			c.Close()
			return nil, err
		}
		c.conns = append(c.conns, conn)
		if i == n { // the admin connection stays in RESP2
			break
		}
		if _, err := conn.Do([]byte("HELLO"), []byte(strconv.Itoa(proto))); err != nil {
			c.Close()
			return nil, err
		}
		id, err := conn.Do([]byte("CLIENT"), []byte("ID"))
		if err != nil {
			c.Close()
			return nil, err
		}
		c.ids = append(c.ids, strings.Trim(string(id), ":\r\n"))
	}
	c.admin = c.conns[n]
	return c, nil
}

// Close closes the connections.
func (c *ClientGroup) Close() {
	for _, conn := range c.conns {
		conn.Close()
	}
}

// Waiting returns the number of blocked clients.
func (c *ClientGroup) Waiting() int { return len(c.waiting) }

// Any returns the first client, cyclically from n, that is blocked (or idle, if waits is false). One must exist.
func (c *ClientGroup) Any(waits bool, n int) int {
	for slices.Contains(c.waiting, n%len(c.ids)) != waits {
		n++
	}
	return n % len(c.ids)
}

// Do sends a command and returns the replies by client: the sender's, unless it blocks, and those of woken clients.
func (c *ClientGroup) Do(client int, args ...[]byte) (replies map[int][]byte, err error) {
	waits, err := c.send(client, args)
	if err != nil {
		return nil, err
	}
	if waits {
		c.waiting = append(c.waiting, client)
		return nil, nil
	}
	reply, err := c.conns[client].Receive()
	if err != nil {
		return nil, err
	}
	replies, err = c.served()
	if err == nil {
		replies[client] = reply
	}
	return replies, err
}

// send sends a command and reports whether it blocked. If not, its reply is ready to read.
func (c *ClientGroup) send(client int, args [][]byte) (waits bool, err error) {
	conn := c.conns[client]
	if err := conn.Send(args...); err != nil {
		return false, err
	}
	const pollInterval = time.Millisecond / 4 // usually enough for a non-blocking reply
	for end := time.Now().Add(requestTimeout); !conn.Readable(pollInterval); {
		blocked, err := c.blocked()
		if err != nil || blocked[client] {
			return true, err
		}
		if time.Now().After(end) {
			return false, fmt.Errorf("%s neither replies nor waits", Show(args))
		}
	}
	return false, nil
}

// Unblock runs CLIENT UNBLOCK with the given reason, and returns the blocked command's reply.
func (c *ClientGroup) Unblock(client int, reason string) ([]byte, error) {
	n, err := c.admin.Do([]byte("CLIENT"), []byte("UNBLOCK"), []byte(c.ids[client]), []byte(reason))
	if err != nil {
		return nil, err
	}
	if string(n) != ":1\r\n" {
		return nil, fmt.Errorf("CLIENT UNBLOCK: %q", n)
	}
	c.waiting = slices.DeleteFunc(c.waiting, func(w int) bool { return w == client })
	return c.conns[client].Receive()
}

// served collects the replies of the clients that are no longer blocked.
func (c *ClientGroup) served() (map[int][]byte, error) {
	replies := make(map[int][]byte)
	if len(c.waiting) == 0 {
		return replies, nil
	}
	blocked, err := c.blocked()
	if err != nil {
		return nil, err
	}
	waited := c.waiting
	c.waiting = nil
	for _, client := range waited {
		if blocked[client] {
			c.waiting = append(c.waiting, client)
		} else if replies[client], err = c.conns[client].Receive(); err != nil {
			return nil, err
		}
	}
	return replies, nil
}

// blocked returns which clients the server says are blocked.
func (c *ClientGroup) blocked() (map[int]bool, error) {
	list, err := c.admin.Do([]byte("CLIENT"), []byte("LIST"))
	if err != nil {
		return nil, err
	}
	blocked := make(map[int]bool)
	for line := range bytes.SplitSeq(list, []byte("\n")) {
		if !bytes.Contains(line, []byte(" flags=b ")) {
			continue
		}
		for i, id := range c.ids {
			if bytes.HasPrefix(line, []byte("id="+id+" ")) {
				blocked[i] = true
			}
		}
	}
	return blocked, nil
}
