// Package rpc carries JSON calls between nodes: joins, leases, administration and monitoring.
//
// An [Endpoint] serves and makes single calls. [Broadcast] is the one way to call many nodes at once. On top of both, a
// [Registry] lets any node report on the whole cluster, for CLUSTER VIEW and the dashboard.
//
// Calls block, so they must not be made on an event loop or on the path of a request for keys. A call may be delivered
// twice, so handlers must be idempotent. The package does not know the cluster map or who leads: callers supply the
// addresses.
package rpc

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
)

// A bus connection of kind 'C' carries one call at a time:
//
//	request: length (4, of what follows) | length of name (1) | name | JSON
//	reply:   length (4, of what follows) | code (1)           | JSON, or the text of an error
//	     or: length (4, of what follows) | callAttached (1)   | length of JSON (4) | JSON | an [Attachment]
const (
	// maxCallBody limits a frame, in bytes. The largest is a lease reply with the map and view of ring.MaxNodes nodes.
	maxCallBody = 4 << 20
	// maxCallName bounds a handler's name in bytes.
	maxCallName = 32
	// CallTimeout bounds a call whose context has no nearer deadline, and the work of a handler.
	CallTimeout = 10 * time.Second
	// idleTimeout is how long the server keeps an idle connection open.
	idleTimeout = time.Minute
	// maxCallConns limits incoming connections.
	maxCallConns = 2 * ring.MaxNodes
	// maxIdleConns limits the pooled connections per address.
	maxIdleConns = 2
)

type callCode byte

const (
	callOK callCode = iota
	callFailed
	callNotLeader // the body is a LeaderHint
	callUnknown
	callAttached // like callOK
)

// Errors returned by calls. Other errors of a remote handler arrive as a [RemoteError].
var (
	ErrNotLeader     = errors.New("the node is not the leader")
	ErrUnknownCall   = errors.New("unknown RPC method")
	ErrMalformedCall = errors.New("malformed RPC")
)

// RemoteError is an error returned by a handler on another node.
type RemoteError struct{ Text string }

// Error returns the handler's text, without the package prefix that nodes before 0.3.0 add.
func (e *RemoteError) Error() string {
	return strings.TrimPrefix(strings.TrimPrefix(e.Text, "control: "), "ring: ")
}

// NotLeaderError is a follower's reply to a call that only the leader serves. It wraps ErrNotLeader.
type NotLeaderError struct{ Leader LeaderHint }

// Error implements error.
func (e *NotLeaderError) Error() string { return ErrNotLeader.Error() }

// Unwrap returns ErrNotLeader.
func (e *NotLeaderError) Unwrap() error { return ErrNotLeader }

// LeaderHint names the leader as a node last knew it. The zero value means unknown.
type LeaderHint struct {
	ID  ring.NodeID `json:"id,omitempty"`
	Bus string      `json:"bus,omitempty"`
}

type handlerFunc func(ctx context.Context, from bus.Peer, body []byte) (any, error)

// Endpoint serves calls from other nodes, and makes calls over pooled connections. It is safe for concurrent use.
type Endpoint struct {
	id  bus.Identity
	log *slog.Logger
	ctx context.Context // ends when the control plane stops
	wg  sync.WaitGroup

	mu struct {
		sync.Mutex
		handlers map[string]handlerFunc
		open     map[string]bool               // names that a node without a cluster may call
		served   map[net.Conn]struct{}         // incoming connections
		idle     map[string][]net.Conn         // pooled outgoing connections, by address and node ID
		redials  map[string]context.CancelFunc // dials in the background, with the keys of idle
		closed   bool
	}
}

// NewEndpoint returns an endpoint without handlers. The handlers of remote calls run under ctx.
func NewEndpoint(ctx context.Context, id bus.Identity, log *slog.Logger) *Endpoint {
	e := &Endpoint{id: id, log: log, ctx: ctx}
	e.mu.handlers = map[string]handlerFunc{}
	e.mu.open = map[string]bool{}
	e.mu.served = map[net.Conn]struct{}{}
	e.mu.idle = map[string][]net.Conn{}
	e.mu.redials = map[string]context.CancelFunc{}
	return e
}

// Handle registers fn for calls of the given name, which has at most 32 bytes. Only members of the cluster can call it.
// fn must be idempotent. Its context ends after CallTimeout, and its error reaches the caller as a [RemoteError].
func Handle[Req, Resp any](e *Endpoint, name string, fn func(context.Context, bus.Peer, Req) (Resp, error)) {
	register(e, name, false, fn)
}

// HandleOpen is like [Handle], but also accepts calls from nodes that have no cluster yet.
func HandleOpen[Req, Resp any](e *Endpoint, name string, fn func(context.Context, bus.Peer, Req) (Resp, error)) {
	register(e, name, true, fn)
}

func register[Req, Resp any](e *Endpoint, name string, open bool, fn func(context.Context, bus.Peer, Req) (Resp, error)) {
	if len(name) == 0 || len(name) > maxCallName {
		panic(fmt.Sprintf("control: the name of a call has 1 to %d bytes: %q", maxCallName, name))
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.open[name] = open
	e.mu.handlers[name] = func(ctx context.Context, from bus.Peer, body []byte) (any, error) {
		var req Req
		if err := json.Unmarshal(body, &req); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrMalformedCall, err)
		}
		return fn(ctx, from, req)
	}
}

func (e *Endpoint) run(ctx context.Context, from bus.Peer, name string, body []byte) (any, error) {
	e.mu.Lock()
	fn, open := e.mu.handlers[name], e.mu.open[name]
	e.mu.Unlock()
	if fn == nil {
		return nil, fmt.Errorf("%w: %.32q", ErrUnknownCall, name)
	}
	if from.ClusterID == "" && !open {
		return nil, errors.New("the caller must join the cluster first")
	}
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	return fn(ctx, from, body)
}

// CallLocal calls a handler of this endpoint. It encodes the request and the reply, so that it behaves like a remote
// call. It returns when ctx ends even if the handler is stuck, for example on a hanging disk.
func (e *Endpoint) CallLocal(ctx context.Context, name string, req, resp any) error {
	body, err := json.Marshal(req)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrMalformedCall, err)
	}
	type answer struct {
		v   any
		err error
	}
	answers := make(chan answer, 1)
	go func() {
		v, err := e.run(ctx, bus.Peer{NodeID: e.id.NodeID, ClusterID: e.id.ClusterID()}, name, body)
		answers <- answer{v, err}
	}()
	var a answer
	select {
	case a = <-answers:
	case <-ctx.Done():
		return fmt.Errorf("RPC %s: %w", name, ctx.Err())
	}
	if a.err != nil {
		return a.err
	}
	if body, err = json.Marshal(a.v); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformedCall, err)
	}
	raw, _ := attachmentOf(a.v)
	return cmp.Or(json.Unmarshal(body, resp), attach(resp, raw))
}

// Serve answers the calls on an accepted connection of kind bus.KindControl until it ends, and closes it.
func (e *Endpoint) Serve(nc net.Conn, from bus.Peer) {
	defer nc.Close()
	nc = bus.WithRawSyscalls(nc)
	e.mu.Lock()
	if e.mu.closed || len(e.mu.served) >= maxCallConns {
		e.mu.Unlock()
		return
	}
	e.mu.served[nc] = struct{}{}
	e.wg.Add(1)
	e.mu.Unlock()
	defer func() {
		e.mu.Lock()
		delete(e.mu.served, nc)
		e.mu.Unlock()
		e.wg.Done()
	}()
	for {
		_ = nc.SetDeadline(time.Now().Add(idleTimeout))
		name, body, err := readCall(nc)
		if err != nil {
			if errors.Is(err, ErrMalformedCall) {
				e.log.Warn("received a malformed RPC", "from", from.NodeID, "addr", from.Addr, "err", err)
			}
			return
		}
		_ = nc.SetDeadline(time.Now().Add(CallTimeout))
		v, err := e.run(e.ctx, from, name, body)
		if err := writeReply(nc, v, err); err != nil {
			return
		}
	}
}

// Call calls the node at a bus address and decodes its reply into resp. want is the expected node, or "" for any.
func (e *Endpoint) Call(ctx context.Context, addr string, want ring.NodeID, name string, req, resp any) error {
	body, err := json.Marshal(req)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrMalformedCall, err)
	}
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	key := addr + "/" + string(want)
	defer func() {
		if deadline, _ := ctx.Deadline(); !time.Now().Before(deadline) {
			e.redial(key, addr, want)
		}
	}()
	if nc := e.takeIdle(key); nc != nil {
		answered, err := e.roundTrip(ctx, nc, key, name, body, resp)
		if answered || ctx.Err() != nil {
			return err
		}
	}
	nc, _, err := bus.Dial(ctx, addr, bus.KindControl, e.id, string(want))
	if err != nil {
		return err
	}
	_, err = e.roundTrip(ctx, bus.WithRawSyscalls(nc), key, name, body, resp)
	return err
}

// roundTrip makes one call on nc, then pools or closes nc. answered reports whether a complete reply arrived.
func (e *Endpoint) roundTrip(ctx context.Context, nc net.Conn, key, name string, body []byte, resp any) (answered bool, err error) {
	stop := context.AfterFunc(ctx, func() { _ = nc.SetDeadline(time.Unix(1, 0)) })
	var code callCode
	var reply []byte
	if err = writeCall(nc, name, body); err == nil {
		code, reply, err = readReply(nc)
	}
	clean := stop()
	if err != nil {
		_ = nc.Close()
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return false, fmt.Errorf("RPC %s: %w", name, err)
	}
	if clean {
		e.putIdle(key, nc)
	} else {
		_ = nc.Close()
	}
	switch code {
	case callOK, callAttached:
		if err := decodeReply(code, reply, resp); err != nil {
			return true, fmt.Errorf("reply to %s: %w", name, err)
		}
		return true, nil
	case callNotLeader:
		notLeader := &NotLeaderError{}
		if err := json.Unmarshal(reply, &notLeader.Leader); err != nil {
			return true, fmt.Errorf("%w: reply to %s: %w", ErrMalformedCall, name, err)
		}
		return true, notLeader
	case callUnknown:
		return true, fmt.Errorf("%w: %s", ErrUnknownCall, name)
	}
	return true, &RemoteError{Text: string(reply)}
}

func (e *Endpoint) takeIdle(key string) net.Conn {
	e.mu.Lock()
	defer e.mu.Unlock()
	list := e.mu.idle[key]
	if len(list) == 0 {
		return nil
	}
	nc := list[len(list)-1]
	if list = list[:len(list)-1]; len(list) == 0 {
		delete(e.mu.idle, key)
	} else {
		e.mu.idle[key] = list
	}
	return nc
}

func (e *Endpoint) putIdle(key string, nc net.Conn) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mu.closed || len(e.mu.idle[key]) >= maxIdleConns {
		_ = nc.Close()
		return
	}
	e.mu.idle[key] = append(e.mu.idle[key], nc)
}

// CloseIdle closes the pooled outgoing connections.
func (e *Endpoint) CloseIdle() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, list := range e.mu.idle {
		for _, nc := range list {
			_ = nc.Close()
		}
	}
	clear(e.mu.idle)
	for _, cancel := range e.mu.redials {
		cancel()
	}
}

// CloseConns closes the incoming and the pooled connections, for example when the node moves to another cluster.
func (e *Endpoint) CloseConns() {
	e.mu.Lock()
	for nc := range e.mu.served {
		_ = nc.Close()
	}
	e.mu.Unlock()
	e.CloseIdle()
}

// Close closes all connections and waits for running handlers. Cancel the endpoint's context first.
func (e *Endpoint) Close() {
	e.mu.Lock()
	e.mu.closed = true
	e.mu.Unlock()
	e.CloseConns()
	e.wg.Wait()
}
