package control

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/ring/control/internal/controller"
)

// Catalog is a node's access to the cluster-wide definitions: settings, users and function libraries. See
// docs/internals/catalog.md.
//
// A node has confirmed a snapshot once all its subscribers have returned from it. It accepts a lease only after it has
// confirmed the catalogue of the lease's map. So one lease after a commit, no node serves with an older catalogue.
type Catalog struct {
	plane   *Plane
	wake    chan struct{} // capacity 1: there is a new snapshot
	applied chan struct{} // capacity 1: Raft has changed a section

	updating [len(ring.Catalog{})]slowLock // keeps this node's updates of a section from conflicting

	delivering  slowLock // held while subscribers run; guards subscribers
	subscribers []func(Snapshot)

	fetching atomic.Bool
	fetched  atomic.Pointer[ring.Catalog] // sections that came from the leader instead of from Raft

	// Plane.pub guards the fields below, which change together with the map.
	latest      Snapshot
	confirmed   uint64        // number of the last confirmed snapshot
	progress    chan struct{} // if not nil, closed at the next map or confirmation
	lingerUntil time.Duration // Mono time until which a node that has left the map may hold a lease
}

// Snapshot is an immutable state of the catalogue. For settings, see Plane.Setting and OverrideIn.
type Snapshot struct {
	Users, Functions *ring.Section

	// Current is true from just before the node's first lease. Until then the sections may be missing, or older than
	// those that an earlier process of this node has confirmed.
	Current bool

	number uint64
}

func (c *Catalog) init(pl *Plane) {
	c.plane, c.wake, c.applied, c.delivering = pl, make(chan struct{}, 1), make(chan struct{}, 1), make(slowLock, 1)
	for kind := range c.updating {
		c.updating[kind] = make(slowLock, 1)
	}
	c.fetched.Store(new(ring.Catalog))
}

// Catalog returns the node's catalogue.
func (pl *Plane) Catalog() *Catalog { return &pl.catalog }

// Snapshot returns the newest known state, which subscribers may not have seen yet.
func (c *Catalog) Snapshot() Snapshot {
	c.plane.pub.Lock()
	defer c.plane.pub.Unlock()
	return c.latest
}

// Subscribe calls fn with the current snapshot before it returns, and again after each change of a setting, a section,
// Plane.Level or Snapshot.Current. Calls are in order and never concurrent, and may skip or repeat a snapshot.
//
// By returning, fn confirms that the snapshot is in effect. The node's lease is not renewed meanwhile, so fn must take
// well under half a NodeTimeout, and must not wait for a lease or an update.
func (c *Catalog) Subscribe(fn func(Snapshot)) {
	c.delivering.Lock()
	defer c.delivering.Unlock()
	c.subscribers = append(c.subscribers, fn)
	fn(c.Snapshot())
}

// observeLocked notes that map m has replaced old. The caller must hold Plane.pub.
func (c *Catalog) observeLocked(old, m *ring.Map) {
	if old.Catalog.Versions() != m.Catalog.Versions() || !slices.Equal(old.Settings, m.Settings) {
		c.latest.Users, c.latest.Functions = m.Catalog[ring.KindUser], m.Catalog[ring.KindFunction]
		c.latest.number++
		signal(c.wake)
	}
	if slices.ContainsFunc(old.Nodes, func(n ring.Node) bool { return m.IndexOf(n.ID) == ring.None }) {
		c.lingerUntil = max(c.lingerUntil, Mono()+controller.LeaseDuration(c.plane.timeoutsIn(old).Longest))
	}
	c.notifyLocked()
}

func (c *Catalog) notifyLocked() {
	if c.progress != nil {
		close(c.progress)
		c.progress = nil
	}
}

// deliver runs the subscribers. It is separate from Plane.dispatch, so that they do not delay a failover.
func (c *Catalog) deliver(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-c.wake:
		}
		c.delivering.Lock()
		s := c.Snapshot()
		for _, fn := range c.subscribers {
			fn(s)
		}
		c.delivering.Unlock()
		c.plane.pub.Lock()
		c.confirmed = s.number
		c.notifyLocked()
		c.plane.pub.Unlock()
	}
}

// levelChanged runs the subscribers again, so that they act on Plane.Level before the node renews its lease.
func (c *Catalog) levelChanged() {
	c.plane.pub.Lock()
	defer c.plane.pub.Unlock()
	c.latest.number++
	signal(c.wake)
}

// markCurrent notes that the node has the map of a granted lease, and returns the number of the snapshot to confirm.
func (c *Catalog) markCurrent() uint64 {
	c.plane.pub.Lock()
	defer c.plane.pub.Unlock()
	if !c.latest.Current {
		c.latest.Current = true
		c.latest.number++
		signal(c.wake)
	}
	return c.latest.number
}

func (c *Catalog) awaitMap(ctx context.Context, epoch uint64) error {
	return c.await(ctx, func() bool { return c.plane.Map().Epoch >= epoch })
}

func (c *Catalog) awaitConfirmed(ctx context.Context, number uint64) error {
	return c.await(ctx, func() bool { return c.confirmed >= number })
}

// await blocks until cond, which runs under Plane.pub, is true.
func (c *Catalog) await(ctx context.Context, cond func() bool) error {
	for {
		c.plane.pub.Lock()
		if cond() {
			c.plane.pub.Unlock()
			return nil
		}
		if c.progress == nil {
			c.progress = make(chan struct{})
		}
		progress := c.progress
		c.plane.pub.Unlock()
		select {
		case <-progress:
		case <-ctx.Done():
			return ctx.Err()
		case <-c.plane.ctx.Done():
			return c.plane.ctx.Err()
		}
	}
}
