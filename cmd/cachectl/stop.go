package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringcache/ringcache/client"
)

const (
	// stopPause is how long stop pauses writes. The pause ends by itself if the command is killed.
	stopPause = 10 * time.Second
	// stopCheckTimeout bounds the check that a node has closed its port. A container's address may just vanish.
	stopCheckTimeout = time.Second
)

// The values of stopTarget.Result.
const (
	stopDone      = "stopped"
	stopSkipped   = "unreachable" // and not known to be up
	stopFailed    = "failed"
	stopUntouched = "running"
)

var errOtherNode = errors.New("another node answers at its address")

type stopCmd struct {
	Yes     bool          `help:"Stop without confirmation, even if that loses keys."`
	Timeout time.Duration `default:"2m" help:"Maximum time to wait for the nodes to stop."`
}

func (*stopCmd) Help() string {
	return `Connects to every node, pauses writes for at most 10 s, and sends SHUTDOWN to all nodes at once. With appendonly, each node
keeps its slots on disk. Without it, or if a journal is incomplete, keys are lost, so the command asks for confirmation. It returns
when all client ports are closed; the processes exit within a few seconds.

Nothing is stopped if a node that is up cannot be reached. Other unreachable nodes are listed and skipped. If the command is
interrupted, run it again. Kubernetes and Docker's restart policies start a stopped node again, so stop the containers there instead.

    cachectl stop`
}

func (c *stopCmd) Validate() error {
	if c.Timeout <= 0 {
		return errors.New("--timeout must be positive")
	}
	return nil
}

// stopReport is the output of stop with -o json, also after a failure.
type stopReport struct {
	OK          bool          `json:"ok"`
	Error       string        `json:"error,omitempty"`
	Persistent  bool          `json:"persistent"`
	KeysDeleted int64         `json:"keys_deleted"` // without persistence; as the nodes last reported
	Nodes       []*stopTarget `json:"nodes"`
}

// stopTarget is one node, and what became of it.
type stopTarget struct {
	ID     string `json:"id"`
	Addr   string `json:"addr"`
	Result string `json:"result"`
	Error  string `json:"error,omitempty"`

	alive  bool         // the cluster has recently heard from it
	serves bool         // it is up, and not restoring
	via    string       // the address to dial
	conn   *client.Conn // nil if the node was not reached
}

func (c *stopCmd) Run(e *env) error {
	r := stopReport{Nodes: []*stopTarget{}}
	err := c.stop(e, &r)
	if r.OK = err == nil; !r.OK {
		r.Error = errorText(err)
	}
	if e.json {
		return cmp.Or(err, e.writeJSON(r))
	}
	if len(r.Nodes) > 0 {
		rows := make([][]any, len(r.Nodes))
		for i, n := range r.Nodes {
			rows[i] = []any{n.Addr, n.Result}
		}
		e.table([]any{"node", "result"}, rows)
	}
	if r.KeysDeleted > 0 {
		fmt.Fprintf(e.stdout, "\nDeleted about %s, because persistence is off.\n", counted(int(r.KeysDeleted), "key"))
	}
	return err
}

func (c *stopCmd) stop(e *env, r *stopReport) error {
	s, err := e.status(e.ctx)
	if err != nil {
		return err
	}
	risk := stopRisk(s)
	if r.Persistent = risk == ""; !r.Persistent && !c.Yes {
		if e.json {
			return errors.New(risk + "; add --yes to proceed")
		}
		fmt.Fprintln(e.stdout, plain(risk)+"; `cachectl backup` saves them")
		if err := e.confirm("Type yes to stop all nodes: "); err != nil {
			return err
		}
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		r.Nodes = append(r.Nodes, &stopTarget{
			ID: n.ID, Addr: n.Addr, Result: stopUntouched, via: e.dialAddr(n),
			alive: n.Alive() || n.State == client.StateSuspect, serves: n.Alive() && !n.Journal.Restoring(),
		})
	}
	err = forEachTarget(r.Nodes, func(n *stopTarget) error { return n.connect(e) })
	var reached []*stopTarget
	for _, n := range r.Nodes {
		if n.conn != nil {
			reached = append(reached, n)
		}
	}
	defer func() {
		for _, n := range reached {
			_ = n.conn.Close()
		}
	}()
	if err != nil {
		return fmt.Errorf("no node was stopped: %w", err)
	}
	if len(reached) == 0 {
		return fmt.Errorf("%s knows no member that can be reached; choose another node with -a", e.addr)
	}
	if err = c.shutDown(e, reached); err == nil && !s.Persistence.AppendOnly {
		r.KeysDeleted = keysOf(s)
	}
	return err
}

// keysOf returns the number of keys that the nodes have last reported.
func keysOf(s *client.Status) (keys int64) {
	for i := range s.Nodes {
		keys += s.Nodes[i].Keys
	}
	return keys
}

// stopRisk says why stopping would lose keys, or returns "".
func stopRisk(s *client.Status) string {
	if !s.Persistence.AppendOnly {
		return fmt.Sprintf("persistence is off, so stopping loses all keys (about %d)", keysOf(s))
	}
	for i := range s.Nodes {
		if n := &s.Nodes[i]; n.Alive() && !n.Journal.Complete() && !n.Journal.Restoring() {
			return "the journal of " + n.Addr + " is incomplete, so stopping may lose keys"
		}
	}
	return ""
}

// shutDown pauses writes, so that no replica falls behind while the nodes exit, and stops the nodes.
func (c *stopCmd) shutDown(e *env, nodes []*stopTarget) error {
	ctx, cancel := context.WithTimeout(e.ctx, c.Timeout)
	defer cancel()
	if err := pauseWrites(ctx, e, nodes); err != nil {
		return err
	}
	err := forEachTarget(nodes, func(n *stopTarget) error { return n.shutDown(ctx, e) })
	if err != nil {
		resumeWrites(e, nodes)
	}
	return err
}

// pauseWrites pauses the cluster through one node. A pause that some node does not confirm is no error, or a damaged
// cluster could not be stopped.
func pauseWrites(ctx context.Context, e *env, nodes []*stopTarget) error {
	i := slices.IndexFunc(nodes, func(n *stopTarget) bool { return n.serves })
	if i < 0 {
		return nil
	}
	_, err := nodes[i].conn.Do(ctx, "CLIENT", "PAUSE", strconv.FormatInt(stopPause.Milliseconds(), 10), "WRITE")
	if reply := errorReply(err); err == nil || reply != "" && !strings.HasPrefix(reply, "NOPERM") {
		return nil
	}
	return fmt.Errorf("no node was stopped: %w", e.explainNetwork(nodes[i].via, err))
}

// resumeWrites tries to end the pause early on the nodes that still run.
func resumeWrites(e *env, nodes []*stopTarget) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(e.ctx), requestTimeout)
	defer cancel()
	for _, n := range nodes {
		if n.Result == stopDone {
			continue
		}
		if conn, err := e.dialMember(ctx, n.via, n.ID); err == nil {
			_, _ = conn.Do(ctx, "CLIENT", "UNPAUSE")
			_ = conn.Close()
			return
		}
	}
}

// forEachTarget calls fn for all nodes at once, records their errors, and returns the first.
func forEachTarget(nodes []*stopTarget, fn func(*stopTarget) error) error {
	errs := make([]error, len(nodes))
	var wg sync.WaitGroup
	for i, n := range nodes {
		wg.Go(func() {
			if errs[i] = fn(n); errs[i] != nil {
				n.Result, n.Error = stopFailed, errorText(errs[i])
			}
		})
	}
	wg.Wait()
	return cmp.Or(errs...)
}

// connect opens n.conn, or skips a node that seems not to run.
func (n *stopTarget) connect(e *env) (err error) {
	if n.conn, err = e.dialMember(e.ctx, n.via, n.ID); err == nil {
		return nil
	}
	if n.conn, _ = e.dialMember(e.ctx, e.addr, n.ID); n.conn != nil { // -a may be a Unix socket or a forwarded port
		n.via = e.addr
		return nil
	}
	absent := errors.Is(err, errOtherNode) || errors.As(err, new(*net.OpError)) || timedOut(err)
	if err = e.explainNetwork(n.via, err); absent && !n.alive {
		n.Result, n.Error = stopSkipped, errorText(err)
		return nil
	}
	return err
}

// shutDown sends SHUTDOWN, which succeeds by closing the connection.
func (n *stopTarget) shutDown(ctx context.Context, e *env) error {
	_, err := n.conn.Do(ctx, "SHUTDOWN")
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%s has not stopped within --timeout; see its log", n.Addr)
	case errors.Is(err, context.Canceled), errorReply(err) != "":
		return fmt.Errorf("%s did not stop: %w", n.Addr, err)
	}
	ctx, cancel := context.WithTimeout(ctx, stopCheckTimeout)
	defer cancel()
	if conn, err := e.dialMember(ctx, n.via, n.ID); err == nil {
		_ = conn.Close()
		return fmt.Errorf("%s is still running, or its supervisor has restarted it", n.Addr)
	}
	n.Result = stopDone
	return nil
}

// dialMember connects to addr, and checks that the node there is id. Another cluster may have reused the address.
func (e *env) dialMember(ctx context.Context, addr, id string) (*client.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	conn, err := client.Dial(ctx, addr, e.login)
	if err != nil {
		return nil, err
	}
	_, _ = conn.Do(ctx, "CLIENT", "SETNAME", "cachectl") // only for the audit log
	got, err := conn.Do(ctx, "CLUSTER", "MYID")
	if unsupported(err) || err == nil && got.Str != id {
		err = fmt.Errorf("%s: %w", addr, errOtherNode)
	}
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}
