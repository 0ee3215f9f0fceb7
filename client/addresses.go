package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	maxStatus  = 16 << 20    // bytes allowed for CLUSTER STATUS, even if MaxReply is lower
	maxLearned = 64          // discovered addresses to keep
	shunFor    = time.Minute // how long a failed node is tried last
	learnEvery = 30 * time.Second
	learnSoon  = time.Second // delay after a node or a discovery fails
)

// node is an endpoint that a Cache may connect to.
type node struct {
	addr string
	id   string // expected node ID; empty for a seed address
}

// addressBook tracks the known nodes and their recent failures.
type addressBook struct {
	given   []node
	trouble chan struct{} // wakes discoverLoop; capacity 1

	mu       sync.Mutex // guards what follows
	learned  []node
	failures map[string]time.Duration // uptime of the last failure, by address
}

func newAddressBook(addresses []string) (*addressBook, error) {
	if len(addresses) == 0 {
		return nil, errors.New("client: Open needs the address of at least one node")
	}
	b := &addressBook{trouble: make(chan struct{}, 1), failures: map[string]time.Duration{}}
	for i, addr := range addresses {
		if strings.Contains(addr, "://") {
			return nil, errURL
		}
		if _, _, err := net.SplitHostPort(addr); err != nil && !strings.HasPrefix(addr, "unix:") {
			return nil, fmt.Errorf("client: address %d is neither HOST:PORT nor unix:PATH", i+1)
		}
		if n := (node{addr: addr}); !slices.Contains(b.given, n) {
			b.given = append(b.given, n)
		}
	}
	return b, nil
}

// inOrder returns the nodes in the order to try them: seeds, discovered nodes, then failed ones, oldest failure first.
// The first two groups are shuffled to spread clients over the nodes.
func (b *addressBook) inOrder() []node {
	b.mu.Lock()
	defer b.mu.Unlock()
	for addr, at := range b.failures {
		if uptime()-at > shunFor {
			delete(b.failures, addr)
		}
	}
	nodes := slices.Concat(shuffled(b.given), shuffled(b.learned))
	slices.SortStableFunc(nodes, func(x, y node) int { return cmp.Compare(b.failures[x.addr], b.failures[y.addr]) })
	return nodes
}

func shuffled(nodes []node) []node {
	nodes = slices.Clone(nodes)
	rand.Shuffle(len(nodes), func(i, k int) { nodes[i], nodes[k] = nodes[k], nodes[i] })
	return nodes
}

func (b *addressBook) failed(addr string) {
	b.mu.Lock()
	b.failures[addr] = uptime()
	b.mu.Unlock()
	select {
	case b.trouble <- struct{}{}:
	default:
	}
}

// update replaces the discovered nodes. It skips loopback addresses unless s came from this machine.
func (b *addressBook) note(s *Status, sameMachine bool) {
	var nodes []node
	for _, n := range s.Nodes {
		host, _, err := net.SplitHostPort(n.Addr)
		if err != nil || n.ID == "" || host == "" || host == "unix" || slices.Contains(b.given, node{addr: n.Addr}) {
			continue
		}
		if ip := net.ParseIP(host); sameMachine || !ip.IsLoopback() && !ip.IsUnspecified() && host != "localhost" {
			nodes = append(nodes, node{n.Addr, n.ID})
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.learned = shuffled(nodes)[:min(len(nodes), maxLearned)]
}

// discover fetches the node list, and returns false if it should be retried. It uses a dedicated connection, because
// the reply may be delayed by a leader election.
func (c *Cache) learn(ctx context.Context, from node) bool {
	ctx, cancel := context.WithTimeout(ctx, c.opt.Timeout)
	defer cancel()
	conn, err := c.dial(ctx, from)
	if err != nil {
		return false
	}
	defer conn.Close()
	conn.r.max = max(conn.r.max, maxStatus)
	s, err := conn.Status(ctx)
	if refused := (*ServerError)(nil); errors.As(err, &refused) {
		return !troubleOf(refused.Text).passes // a server that is not ringcache has no such command
	}
	if err != nil || len(s.Nodes) == 0 {
		return false
	}
	tcp, isTCP := conn.nc.RemoteAddr().(*net.TCPAddr)
	c.nodes.note(s, !isTCP || tcp.IP.IsLoopback())
	return true
}

// discoverLoop refreshes the node list until the cache is closed.
func (c *Cache) keepLearning(settled bool) {
	for {
		if settled {
			select {
			case <-time.After(learnEvery):
			case <-c.nodes.trouble:
			case <-c.open.Done():
			}
		}
		select {
		case <-time.After(learnSoon):
		case <-c.open.Done():
			return
		}
		from := c.nodes.inOrder()[0]
		if settled = c.learn(c.open, from); !settled {
			c.nodes.failed(from.addr)
		}
	}
}
