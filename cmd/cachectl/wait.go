package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
)

// pollInterval is the time between status polls: much shorter than a failover, much longer than a request.
const pollInterval = 100 * time.Millisecond

type waitCmd struct {
	Nodes   int            `default:"0" help:"Number of nodes that must be up. 0 means all members that have not been replaced."`
	Timeout *time.Duration `placeholder:"DURATION" help:"Maximum time to wait. 0 checks once. Default: until 30s pass without progress."`
}

func (*waitCmd) Help() string {
	return `Exits with 0 once the nodes are up and accept clients, all 16384 slots are served and fully replicated, and no slot is migrating.
With appendonly, all journals must work too. On timeout, it prints what is missing and exits with 1. Use it after starting a cluster,
and between the steps of a rolling restart. A cut link, or a voter that cannot write to its disk, counts as a node that is down.
Slow links, uneven slots, zones, clock skew and differing passwords or node timeouts do not delay it.

    cachectl wait --nodes 3 --timeout 1m`
}

// Run polls until the cluster is ready.
func (w *waitCmd) Run(e *env) error {
	if w.Nodes < 0 || flagValue(w.Timeout, 0) < 0 {
		return errors.New("--nodes and --timeout must not be negative")
	}
	limit, once := w.Timeout, w.Timeout != nil && *w.Timeout == 0
	if once {
		limit = new(requestTimeout)
	}
	ctx, timeout, cancel := e.withTimeout(limit, waitIdleTimeout)
	defer cancel()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	view := e.newProgressView()
	defer view.end()

	var last *client.Status // the last successful poll, if any
	var lastErr error
	for {
		s, err := e.status(ctx)
		if err == nil && s.Settled(w.Nodes) {
			if err = e.probeNodes(ctx); err == nil {
				s, err = e.status(ctx)
			}
		}
		if err == nil || !timedOut(err) || !timeout.Expired() { // ignore a poll that our own deadline interrupted
			lastErr = err
		}
		if err == nil {
			last = s
			observe(timeout, s, settleSteps(s))
			if s.Settled(w.Nodes) {
				awaitClientPorts(ctx, tick.C, s)
				view.end()
				return e.print(s.Raw, func() { fmt.Fprintf(e.stdout, "ready: %s\n", summary(s, w.Nodes)) })
			}
			view.showCluster(s, summary(s, w.Nodes))
		}
		switch {
		case refusesLogin(err), unsupported(err), certificateHint(e.addr, err) != "":
			return err // waiting will not help
		case once:
			return w.notReadyError(e, "not ready", last, lastErr)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return w.notReadyError(e, "not ready after "+timeout.String(), last, lastErr)
		}
	}
}

// probeNodes has the queried node contact the others. One that has just died or restarted empty looks healthy until its
// lease expires, and a new one looks healthy before it opens its client port. Nodes up to 0.3.0 lack PROBE, and get a
// read of all slots instead: RANDOMKEY, since DBSIZE covers only one node on a shard port.
func (e *env) probeNodes(ctx context.Context) error {
	return e.withConn(ctx, func(ctx context.Context, c *client.Conn) error {
		began := time.Now()
		_, err := c.Do(ctx, "CLUSTER", "STATUS", "PROBE")
		if strings.HasPrefix(errorReply(err), "ERR ") {
			_, err = c.Do(ctx, "RANDOMKEY")
		}
		switch {
		case !timedOut(err):
			return err
		case time.Since(began) < silentAfter:
			return errNoTime
		}
		return errSilent // the queried node has just replied, so another node is unresponsive
	})
}

// silentAfter is the shortest wait after which a node is reported as unresponsive. Replies take milliseconds.
const silentAfter = 500 * time.Millisecond

var (
	errSilent = errors.New("a primary is not responding")
	errNoTime = errors.New("no time was left to check every primary; increase --timeout")
)

// refusesLogin reports whether err is an authentication or permission error.
func refusesLogin(err error) bool {
	var refused *client.ServerError
	if !errors.As(err, &refused) {
		return false
	}
	switch refused.Code() {
	case "NOAUTH", "WRONGPASS", "NOPERM":
		return true
	}
	return strings.HasPrefix(refused.Text, "ERR AUTH ") // a password was given, and the node has none
}

// notReadyError explains why the cluster was not ready at the last poll.
func (w *waitCmd) notReadyError(e *env, when string, last *client.Status, lastErr error) error {
	switch {
	case e.ctx.Err() != nil:
		return e.ctx.Err()
	case lastErr != nil:
		return fmt.Errorf("%s: %w", when, lastErr)
	case last == nil:
		return fmt.Errorf("%s: timed out waiting for %s", when, e.addr)
	}
	state := append([]string{summary(last, w.Nodes) + obstacles(last)}, operationTexts(last)...)
	return fmt.Errorf("%s: %s", when, strings.Join(state, "; "))
}

// obstacles returns the problems that endanger the quorum, or keep slots from moving or being replicated, each after a
// semicolon.
func obstacles(s *client.Status) (text string) {
	for _, n := range s.Nodes {
		if n.CannotVote() {
			text += "; the voter " + plain(n.Addr) + " cannot write to its disk"
		}
	}
	for _, p := range s.Problems {
		switch p.Kind {
		case client.ProblemLinkCut, client.ProblemReplicaStalled, client.ProblemReplicaMemory:
			text += "; " + plain(p.Text)
		}
	}
	return text
}

// summary describes the cluster in one line. want is the expected number of nodes; 0 means all.
func summary(s *client.Status, want int) string {
	if len(s.Nodes) == 0 && s.Restoring {
		return plain(s.Health.Reason)
	}
	if len(s.Nodes) == 0 {
		return notJoined
	}
	served := min(s.Slots.Assigned, client.TotalSlots-s.Slots.Unserved) // slots without a primary are unserved, too
	text := fmt.Sprintf("%d of %d nodes up, %d of %d slots served", s.Alive(), max(want, s.Expected()), served, client.TotalSlots)
	if n := s.Slots.UnderReplicated; n > 0 {
		text += fmt.Sprintf(", %d under-replicated", n)
	}
	if n := s.Slots.Migrating; n > 0 {
		text += fmt.Sprintf(", %d migrating", n)
	}
	if s.Placing {
		text += ", slots are still being distributed"
	}
	return text + journalSummary(s)
}
