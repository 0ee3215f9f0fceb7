package transfer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/transfer/endpoint"
)

const (
	// RetryTimeout is how long a request to the target is repeated. It allows for an election and a failover.
	RetryTimeout = time.Minute
	retryPause   = 100 * time.Millisecond
	// maxOutages allows for a rolling restart during one long operation, and ends one that fails each time.
	maxOutages = 10

	// queryTimeout bounds one attempt of a short request. A node may hold it during a failover.
	queryTimeout = 20 * time.Second
)

// Target is the cluster that an import writes to. It is safe for concurrent use.
//
// Only the address that the user gave must be reachable. The addresses that the nodes announce may lead nowhere or,
// behind a tunnel, to another server, so they are used only after that address has failed, and only if the expected
// node answers there.
type Target struct {
	login   client.Options
	status  *client.Status // as of NewTarget
	nodes   []node         // the given address, then the announced ones
	current atomic.Int32   // index in nodes
	timeout time.Duration  // of one attempt in withConn

	importer atomic.Bool // a Lease keeps overdue keys
}

// node is one way into the target.
type node struct {
	addr string
	id   string // the node that must answer at addr; "" for any
}

// NewTarget returns the cluster that has reported status at addr.
func NewTarget(addr string, login client.Options, status *client.Status) *Target {
	login.MaxReply = client.DefaultMaxReply // verification reads whole values
	t := &Target{login: login, status: status, nodes: []node{{addr: addr}}, timeout: queryTimeout}
	for _, n := range status.Nodes {
		announced := n.Addr
		if login.TLSConfig != nil {
			announced = n.TLSAddr
		}
		_, port, err := net.SplitHostPort(announced)
		if err != nil || !n.Alive() {
			continue
		}
		if login.TLSConfig != nil && n.Hostname != "" { // certificates rarely list IP addresses
			announced = net.JoinHostPort(n.Hostname, port)
		}
		t.nodes = append(t.nodes, node{announced, n.ID})
	}
	return t
}

// OpenTarget asks the node at addr for its cluster.
func OpenTarget(ctx context.Context, addr string, login client.Options) (*Target, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	c, err := client.Dial(ctx, addr, login)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	status, err := c.Status(ctx)
	if err != nil {
		return nil, err
	}
	return NewTarget(addr, login, status), nil
}

// Dialer returns the function that connects one caller to any node, with RESP2 and database 0. The caller dials again
// only after a failure, so each call avoids the node of the previous one. The function is not safe for concurrent use.
func (t *Target) Dialer() func(context.Context) (*client.Conn, error) {
	last := int32(-1)
	return func(ctx context.Context) (c *client.Conn, err error) {
		t.avoid(last)
		c, last, err = t.dial(ctx)
		return c, err
	}
}

// dial tries each address once, beginning with the one that worked last. It returns the index of the address, or -1
// and the given address's error.
func (t *Target) dial(ctx context.Context) (c *client.Conn, index int32, failure error) {
	start, n := t.current.Load(), int32(len(t.nodes))
	for i := range n {
		index = (start + i) % n
		c, err := t.dialNode(ctx, t.nodes[index])
		if err == nil {
			t.current.CompareAndSwap(start, index)
			return c, index, nil
		}
		if index == 0 {
			failure = fmt.Errorf("connect to the target %s: %w", t.nodes[index].addr, err)
		}
	}
	return nil, -1, failure
}

// DialNode connects to the announced address of a node that was alive at the time of NewTarget.
func (t *Target) DialNode(ctx context.Context, id string) (*client.Conn, error) {
	for _, n := range t.nodes[1:] {
		if n.id == id {
			return t.dialNode(ctx, n)
		}
	}
	return nil, fmt.Errorf("no address of the node %s is known", id)
}

// avoid makes dial try an address last. A node that has lost its quorum still accepts connections.
func (t *Target) avoid(index int32) { t.current.CompareAndSwap(index, (index+1)%int32(len(t.nodes))) }

func (t *Target) dialNode(ctx context.Context, n node) (*client.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, client.DefaultDialTimeout)
	defer cancel()
	c, err := client.Dial(ctx, n.addr, t.login)
	if err != nil {
		return nil, err
	}
	if err = n.probe(ctx, c); err == nil {
		err = t.announceImporter(func(args ...string) error {
			_, err := c.Do(ctx, args...)
			return err
		})
	}
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

// probe checks who answers. It also detects a frozen node, whose kernel still accepts connections.
func (n node) probe(ctx context.Context, c *client.Conn) error {
	if n.id == "" {
		_, err := c.Pipeline(ctx, []string{"PING"}) // any reply will do
		return err
	}
	info, err := endpoint.Info(ctx, c, "ringcache")
	if err == nil && info["node_id"] != n.id {
		err = fmt.Errorf("this is not the node %s", n.id)
	}
	return err
}

// Do runs a command that is harmless if it runs twice or late. It retries for up to RetryTimeout while nodes fail.
func (t *Target) Do(ctx context.Context, args ...string) (reply client.Value, err error) {
	err = t.withConn(ctx, func(ctx context.Context, c *client.Conn) error {
		reply, err = c.Do(ctx, args...)
		return err
	})
	return reply, err
}

// Write runs an idempotent command that must not run after later writes. Unlike Do, it fails after a timeout, because a
// frozen node still runs the command when it resumes.
func (t *Target) Write(ctx context.Context, db int, args ...string) error {
	return t.withConn(ctx, func(ctx context.Context, c *client.Conn) error {
		if db != 0 {
			if _, err := c.Do(ctx, "SELECT", strconv.Itoa(db)); err != nil {
				return err
			}
		}
		_, err := c.Do(ctx, args...)
		if errors.Is(err, context.DeadlineExceeded) {
			return Permanent(fmt.Errorf("%w; that node may still run %s when it resumes: kill or restart it now", err, args[0]))
		}
		return err
	})
}

// withConn calls fn with a new connection, until it succeeds or fails permanently.
func (t *Target) withConn(ctx context.Context, fn func(context.Context, *client.Conn) error) error {
	return Retry(ctx, func() error {
		c, index, err := t.dial(ctx)
		if err != nil {
			return err
		}
		defer c.Close()
		ctx, cancel := context.WithTimeout(ctx, t.timeout)
		defer cancel()
		if err = fn(ctx, c); err != nil && !Refused(err) {
			t.avoid(index)
		}
		return err
	})
}

// Refused reports whether err is an error reply that a retry would get again.
func Refused(err error) bool {
	reply, ok := errors.AsType[*client.ServerError](err)
	return ok && !Transient(reply.Text)
}

// Transient reports whether an error reply of the target may go away by itself, as after a failover. The
// write may have been applied.
func Transient(reply string) bool {
	switch code, _, _ := strings.Cut(reply, " "); code {
	case "CLUSTERDOWN", "TRYAGAIN", "LOADING", "NOREPLICAS", "BUSY":
		return true
	case "ERR": // a primary failed, and the write "may or may not have been done"
		return strings.Contains(reply, "have been done")
	}
	return false
}

// Permanent marks a failure at which Retry stops.
func Permanent(err error) error { return permanentError{err} }

type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// Retry calls attempt until it succeeds, is refused, fails permanently, or has been failing for RetryTimeout.
func Retry(ctx context.Context, attempt func() error) error {
	return retryLong(ctx, func() (bool, error) { return false, attempt() })
}

// retryLong is Retry for attempts that may outlast RetryTimeout. The failure of one that has made progress is a new
// outage, and restarts the timeout, up to maxOutages times.
func retryLong(ctx context.Context, attempt func() (progressed bool, err error)) error {
	var deadline time.Time
	for outages := 0; ; {
		progressed, err := attempt()
		switch {
		case err == nil || Refused(err) || errors.As(err, new(permanentError)):
			return err
		case deadline.IsZero(), progressed && outages < maxOutages:
			deadline, outages = time.Now().Add(RetryTimeout), outages+1
		case time.Now().After(deadline):
			return err
		}
		if err := sleep(ctx, retryPause); err != nil {
			return err
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}
