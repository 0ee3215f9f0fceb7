package control

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// Errors of catalogue updates.
var (
	// ErrNoCatalog means that a member runs a version without the catalogue. Nothing was changed.
	ErrNoCatalog = errors.New("this change is unavailable until all nodes are upgraded")
	// ErrUnavailable means that the update timed out before it was proposed. Nothing was changed.
	ErrUnavailable = errors.New("timed out waiting for the cluster's leader: nothing was changed")
	// ErrUnconfirmed means that the update timed out later. The Go client matches "may or may not have been done".
	ErrUnconfirmed = errors.New("timed out waiting for all nodes to confirm: the change may or may not have been done")
)

// deliveryTimeouts is how many NodeTimeouts a node waits for a committed map.
const deliveryTimeouts = 5

// receipt is the leader's reply to an update of any kind. Leaders of 0.2.0 set only Epoch.
type receipt struct {
	Epoch    uint64        `json:"epoch"`              // of a map with the update; 0 if a member is too old for it
	Unleased []ring.NodeID `json:"unleased,omitempty"` // members that hold no lease for an earlier map
	Linger   time.Duration `json:"linger,omitempty"`   // how long a removed node may still hold a lease
}

// Update changes a section atomically and at most once, from any node. edit gets the current section and returns all
// the entries that it should have. It runs again if another update comes first, and its error ends the update. If the
// entries are unchanged nothing is written.
//
// Update returns nil once every node has confirmed the result or holds no lease. It retries through elections, for at
// most rpc.CallTimeout plus two NodeTimeouts. Its own errors are the three above, and ring.ErrCatalogFull.
func (c *Catalog) Update(ctx context.Context, kind ring.Kind, edit func(*ring.Section) (map[string]string, error)) error {
	ctx, cancel := context.WithTimeout(ctx, rpc.CallTimeout+leaderWaitTimeouts*c.plane.longestTimeout())
	defer cancel()
	select {
	case c.updating[kind] <- struct{}{}:
		defer c.updating[kind].Unlock()
	case <-ctx.Done():
		return ErrUnavailable
	}
	id := rand.Uint64()
	var batch []byte // the first round proposes nothing, and only catches up with the leader
	for {
		r, err := c.submit(ctx, batch)
		if err != nil {
			return err
		}
		cur := c.plane.Map().Catalog
		if v := cur[kind].Version(); v > r.Epoch {
			r.Epoch, r.Unleased = v, nil
		}
		if cur[kind].Applied(id) {
			return c.confirm(ctx, r)
		}
		want, err := edit(cur[kind])
		if err != nil {
			return err
		}
		update, differs, err := cur.Diff(kind, want)
		if err != nil {
			return err
		}
		if !differs {
			return c.confirm(ctx, r) // the update that wrote these entries may still be unconfirmed
		}
		update.ID = id
		if batch, err = ring.EncodeChanges([]ring.Change{update}); err != nil {
			return err
		}
	}
}

// submit sends a batch until a leader has applied it or found it stale, and waits for that leader's map. A repeat is
// harmless, because the batch is a compare-and-set.
func (c *Catalog) submit(ctx context.Context, batch []byte) (receipt, error) {
	// The timeout doubles, so that the call neither stays with a paused leader nor always fails on a slow link.
	for timeout := c.plane.cfg.NodeTimeout; ctx.Err() == nil && c.plane.ctx.Err() == nil; {
		attempt, cancel := context.WithTimeout(ctx, timeout)
		r, err := CallLeader[receipt](attempt, c.plane, "catalog-update", batch)
		cancel()
		switch {
		case errors.Is(err, rpc.ErrUnknownCall), err == nil && r.Epoch == 0:
			return r, ErrNoCatalog
		case err == nil && c.awaitMap(ctx, r.Epoch) == nil:
			return r, nil
		case errors.Is(err, context.DeadlineExceeded):
			timeout = min(2*timeout, rpc.CallTimeout)
		}
		c.plane.log.Debug("could not update the catalogue", "err", err)
		pause(ctx, pollInterval)
	}
	if batch == nil {
		return receipt{}, ErrUnavailable
	}
	return receipt{}, ErrUnconfirmed
}

// handleUpdate serves Update on the leader.
func (c *Catalog) handleUpdate(ctx context.Context, _ bus.Peer, batch []byte) (receipt, error) {
	return c.commit(ctx, func(l *leadership) ([]ring.Change, error) {
		m := c.plane.Map()
		if !m.Catalog.Used() && c.plane.usableLevel(m) < feature.Catalog {
			if Mono()-l.since < c.plane.longestTimeout() {
				return nil, ErrNoLeader // a new leader may not have heard all levels yet
			}
			return nil, ErrNoCatalog
		}
		if len(batch) == 0 {
			return nil, l.confirmLeadership(ctx, Mono())
		}
		changes, err := ring.DecodeChanges(batch)
		if err != nil || len(changes) != 1 {
			return nil, errors.Join(rpc.ErrMalformedCall, err)
		}
		if _, ok := changes[0].(ring.UpdateSection); !ok {
			return nil, fmt.Errorf("%w: not a catalogue update", rpc.ErrMalformedCall)
		}
		if _, err = m.Apply(changes...); errors.Is(err, ring.ErrStale) {
			return nil, nil // the sender finds the conflict in the receipt's map
		}
		return changes, err
	})
}

// commit is the leader's part of every update. It commits the changes that decide returns, if any, and allows no other
// proposal in between. ErrNoCatalog from decide becomes a receipt with epoch 0.
func (c *Catalog) commit(ctx context.Context, decide func(*leadership) ([]ring.Change, error)) (receipt, error) {
	l := c.plane.lead.Load()
	if l == nil {
		return receipt{}, c.plane.notLeader()
	}
	l.proposing.Lock()
	defer l.proposing.Unlock()
	if err := ctx.Err(); err != nil {
		return receipt{}, err
	}
	changes, err := decide(l)
	if errors.Is(err, ErrNoCatalog) {
		return receipt{}, nil
	}
	if err == nil && len(changes) > 0 {
		// No slot moves, so the lease floor stays, and leases are renewed while a large entry replicates.
		next := c.plane.Map().Epoch + 1
		if _, err = l.commit(nil, changes); err != nil {
			l.mu.Lock()
			l.mu.floor = max(l.mu.floor, next) // makes clearFloor resolve the outcome
			l.mu.Unlock()
			signal(l.events)
		}
	}
	if err != nil {
		return receipt{}, l.redirectIfNotLeader(err)
	}
	return c.receipt(l), nil
}

func (c *Catalog) receipt(l *leadership) receipt {
	m, now, lease := c.plane.Map(), Mono(), controller.LeaseDuration(c.plane.longestTimeout())
	r := receipt{Epoch: m.Epoch}
	c.plane.pub.Lock()
	r.Linger = max(0, c.lingerUntil-now)
	c.plane.pub.Unlock()
	if now-l.since <= lease {
		return r // any node may still hold a lease from the previous leader
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range m.Nodes {
		if v := l.mu.nodes[m.Nodes[i].ID]; v == nil || now > v.GrantedUntil {
			r.Unleased = append(r.Unleased, m.Nodes[i].ID)
		}
	}
	return r
}

// confirm is the caller's part of every update. It waits until this node has confirmed the receipt's map, and each
// other node has too or holds no lease for an earlier map. All such leases began before the receipt was issued,
// whichever leader granted them, so none outlasts the longest node timeout from now.
func (c *Catalog) confirm(ctx context.Context, r receipt) error {
	pl, began, req := c.plane, Mono(), receipt{Epoch: r.Epoch}
	if _, err := c.handleConfirm(ctx, bus.Peer{}, req); err != nil {
		return ErrUnconfirmed
	}
	timeout := pl.longestTimeout() // only now is the map as new as the receipt
	leases, cancel := context.WithTimeout(ctx, began+timeout-Mono())
	defer cancel()
	pl.pub.Lock()
	r.Linger = max(r.Linger, c.lingerUntil-began) // a node may also have been removed since the receipt
	nodes := pl.Map().Nodes
	pl.pub.Unlock()
	ask := func(ctx context.Context, n ring.Node) (struct{}, error) {
		// A node without a lease still answers CONFIG GET and AUTH, so it is skipped only if it is also down.
		unleased := slices.Contains(r.Unleased, n.ID)
		for n.ID != pl.Self() && ctx.Err() == nil && (!unleased || pl.View().StateOf(n.ID, pl.Self()) != StateDown) {
			if _, err := Call[receipt](ctx, pl, n.ID, "followed", req); err == nil {
				break
			}
			pause(ctx, pollInterval)
		}
		return struct{}{}, nil
	}
	rpc.Broadcast(leases, nodes, rpc.Limits{Timeout: timeout}, ask, nil)
	pause(ctx, began+r.Linger-Mono())
	if ctx.Err() != nil {
		return ErrUnconfirmed
	}
	return nil
}

// handleConfirm replies once this node has confirmed the catalogue of the map at r.Epoch, or a later one.
func (c *Catalog) handleConfirm(ctx context.Context, _ bus.Peer, r receipt) (receipt, error) {
	ctx, cancel := context.WithTimeout(ctx, deliveryTimeouts*c.plane.cfg.NodeTimeout)
	defer cancel()
	if err := c.awaitMap(ctx, r.Epoch); err != nil {
		return r, err
	}
	return r, c.awaitConfirmed(ctx, c.Snapshot().number)
}

// pause sleeps for d, or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
