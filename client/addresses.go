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
	maxStatus        = 16 << 20    // bytes allowed for CLUSTER STATUS, even if MaxReply is lower
	maxDiscovered    = 64          // most discovered node addresses that are kept
	failurePenalty   = time.Minute // how long a failed node is tried last
	discoverInterval = 30 * time.Second
	discoverRetry    = time.Second // delay before rediscovery, after a node or a discovery fails
)

// node is an endpoint that a Cache may connect to.
type node struct {
	addr string
	id   string // expected node ID; empty for a seed address
}

// addressBook tracks the known nodes and their recent failures.
type addressBook struct {
	seeds         []node
	tls           bool          // discover TLS ports
	failureSignal chan struct{} // wakes discoverLoop; capacity 1

	mu         sync.Mutex // guards what follows
	named      []node     // discovered nodes, by announced hostname
	discovered []node
	failures   map[string]time.Duration // uptime of the last failure, by address
}

func newAddressBook(addresses []string, tls bool) (*addressBook, error) {
	if len(addresses) == 0 {
		return nil, errors.New("at least one node address is required")
	}
	b := &addressBook{tls: tls, failureSignal: make(chan struct{}, 1), failures: map[string]time.Duration{}}
	for i, addr := range addresses {
		if _, _, err := net.SplitHostPort(addr); err != nil && !strings.HasPrefix(addr, "unix:") {
			return nil, fmt.Errorf("address %d is neither HOST:PORT nor unix:PATH", i+1)
		}
		if n := (node{addr: addr}); !slices.Contains(b.seeds, n) {
			b.seeds = append(b.seeds, n)
		}
	}
	return b, nil
}

// inOrder returns the nodes in the order to try them: seeds, announced hostnames, discovered addresses, then failed
// ones, oldest failure first. The first three groups are shuffled to spread clients over the nodes.
func (b *addressBook) inOrder() []node {
	b.mu.Lock()
	defer b.mu.Unlock()
	for addr, at := range b.failures {
		if uptime()-at > failurePenalty {
			delete(b.failures, addr)
		}
	}
	nodes := slices.Concat(shuffled(b.seeds), shuffled(b.named), shuffled(b.discovered))
	slices.SortStableFunc(nodes, func(x, y node) int { return cmp.Compare(b.failures[x.addr], b.failures[y.addr]) })
	return nodes
}

func shuffled(nodes []node) []node {
	nodes = slices.Clone(nodes)
	rand.Shuffle(len(nodes), func(i, k int) { nodes[i], nodes[k] = nodes[k], nodes[i] })
	return nodes
}

func (b *addressBook) markFailed(addr string) {
	b.mu.Lock()
	b.failures[addr] = uptime()
	b.mu.Unlock()
	select {
	case b.failureSignal <- struct{}{}:
	default:
	}
}

// update replaces the discovered nodes. It skips loopback addresses unless s came from this machine.
func (b *addressBook) update(s *Status, sameMachine bool) {
	usable := func(host, addr string) bool {
		if host == "" || host == "unix" || slices.Contains(b.seeds, node{addr: addr}) {
			return false
		}
		ip := net.ParseIP(host)
		return sameMachine || !ip.IsLoopback() && !ip.IsUnspecified() && !strings.EqualFold(host, "localhost")
	}
	var named, nodes []node
	for _, n := range s.Nodes {
		if b.tls {
			n.Addr = cmp.Or(n.TLSAddr, n.Addr)
		}
		host, port, err := net.SplitHostPort(n.Addr)
		if err != nil || n.ID == "" {
			continue
		}
		if usable(host, n.Addr) {
			nodes = append(nodes, node{n.Addr, n.ID})
		}
		if addr := net.JoinHostPort(n.Hostname, port); addr != n.Addr && usable(n.Hostname, addr) {
			named = append(named, node{addr, n.ID})
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.named = shuffled(named)[:min(len(named), maxDiscovered)]
	b.discovered = shuffled(nodes)[:min(len(nodes), maxDiscovered)]
}

// discover fetches the node list, and returns false if it should be retried. It uses a dedicated connection, because
// the reply may be delayed by a leader election.
func (c *Cache) discover(ctx context.Context, from node) bool {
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
		return !classifyError(refused.Text).retryable // a server that is not ringcache has no such command
	}
	if err != nil || len(s.Nodes) == 0 {
		return false
	}
	tcp, isTCP := conn.nc.RemoteAddr().(*net.TCPAddr)
	c.nodes.update(s, !isTCP || tcp.IP.IsLoopback())
	return true
}

// discoverLoop refreshes the node list until the cache is closed.
func (c *Cache) discoverLoop(settled bool) {
	for {
		if settled {
			select {
			case <-time.After(discoverInterval):
			case <-c.nodes.failureSignal:
			case <-c.lifetime.Done():
			}
		}
		select {
		case <-time.After(discoverRetry):
		case <-c.lifetime.Done():
			return
		}
		from := c.nodes.inOrder()[0]
		if settled = c.discover(c.lifetime, from); !settled {
			c.nodes.markFailed(from.addr)
		}
	}
}
