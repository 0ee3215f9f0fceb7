package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringcache/ringcache/bench/load"
	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/ring"
)

// routes tells clients where to connect.
type routes struct {
	addrs   []string
	primary []int // by slot, an index of addrs; nil for standalone clients, which use one address each
}

func (s *subject) routes(ctx context.Context) (*routes, error) {
	r := new(routes)
	if !s.clusterAware {
		for _, port := range s.ports {
			r.addrs = append(r.addrs, addr(port))
		}
		return r, nil
	}
	c, err := client.Dial(ctx, addr(s.port), client.Options{})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ranges, err := c.Slots(ctx)
	r.primary = make([]int, client.TotalSlots)
	for _, slots := range ranges {
		if !slices.Contains(r.addrs, slots.Primary.Addr) {
			r.addrs = append(r.addrs, slots.Primary.Addr)
		}
		for slot := slots.Start; slot <= slots.End; slot++ {
			r.primary[slot] = slices.Index(r.addrs, slots.Primary.Addr)
		}
	}
	return r, err
}

// networkClient is a standalone client, or a cluster-aware one that splits each pipeline by primary. Concurrent callers
// share its connections, as those of Lettuce or ioredis do.
type networkClient struct {
	routes
	conns   []net.Conn
	readers []*bufio.Reader

	mu   sync.Mutex      // guards last, and orders the writes
	last []chan struct{} // by connection; closed when the replies to its latest pipeline have been read
}

// connect returns the i-th client. Its connections close when ctx ends.
func (r *routes) connect(ctx context.Context, i int) (*networkClient, error) {
	c := &networkClient{routes: *r}
	if r.primary == nil {
		c.addrs = r.addrs[i%len(r.addrs):][:1]
	}
	idle := make(chan struct{})
	close(idle)
	for _, address := range c.addrs {
		nc, err := (&net.Dialer{Timeout: replyTimeout}).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { nc.Close() })
		c.conns, c.readers, c.last = append(c.conns, nc), append(c.readers, bufio.NewReader(nc)), append(c.last, idle)
	}
	return c, nil
}

// pipelinePart is the commands of a pipeline for one connection.
type pipelinePart struct {
	data     []byte
	commands int
}

func (p *pipelinePart) add(args ...string) {
	p.data = fmt.Appendf(p.data, "*%d\r\n", len(args))
	for _, arg := range args {
		p.data = append(append(appendBulkHead(p.data, len(arg)), arg...), '\r', '\n')
	}
	p.commands++
}

// encode splits commands, which are words separated by spaces, into one part for each connection.
func (c *networkClient) encode(commands []string) []pipelinePart {
	parts := make([]pipelinePart, len(c.conns))
	for _, line := range commands {
		args, key, to := strings.Fields(line), 1, 0
		if args[0] == "EVALSHA" || args[0] == "FCALL" {
			key = 3
		}
		if c.primary != nil && key < len(args) {
			to = c.primary[ring.SlotOf([]byte(args[key]))]
		}
		parts[to].add(args...)
	}
	return parts
}

// do sends all parts, and then reads their replies. An error reply is an error.
func (c *networkClient) do(parts []pipelinePart) (err error) {
	turns := make([]struct{ previous, done chan struct{} }, len(parts))
	c.mu.Lock()
	for i, part := range parts {
		if part.commands > 0 {
			turns[i].previous, turns[i].done = c.last[i], make(chan struct{})
			c.last[i] = turns[i].done
			_ = c.conns[i].SetDeadline(time.Now().Add(replyTimeout)) // if this fails, so does Write
			_, writeErr := c.conns[i].Write(part.data)
			err = cmp.Or(err, writeErr)
		}
	}
	c.mu.Unlock()
	for i, part := range parts {
		if part.commands > 0 {
			<-turns[i].previous
			err = cmp.Or(err, discardReplies(c.readers[i], part.commands))
			close(turns[i].done)
		}
	}
	return err
}

// discardReplies reads n replies, and returns the first error among them.
func discardReplies(rd *bufio.Reader, n int) (first error) {
	for range n {
		message, err := load.RESP(rd)
		if err != nil {
			return err
		}
		if message != "" && first == nil {
			first = errors.New(message)
		}
	}
	return first
}
