package control

import (
	"context"
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
)

// A map that travels outside Raft, in a lease reply or for a recovery, carries only the versions of its catalogue. The
// receiver fetches the sections that it lacks before it uses the map, so a published map is always complete.

var errCatalogChanged = errors.New("the users or functions changed while they were being copied: try again")

func marshalWithoutCatalog(m *ring.Map) ([]byte, error) {
	if m.Catalog.Used() {
		bare := *m
		bare.Catalog = ring.Catalog{}
		m = &bare
	}
	return m.MarshalBinary()
}

// assemble returns those of the wanted sections that this node has.
func (c *Catalog) assemble(want ring.CatalogVersions) (found ring.Catalog) {
	for _, have := range []ring.Catalog{*c.fetched.Load(), c.plane.Map().Catalog} {
		for kind, s := range have {
			if s.Version() == want[kind] {
				found[kind] = s
			}
		}
	}
	return found
}

// fetch is like assemble, but gets the missing sections from a node. With errCatalogChanged it returns newer ones.
func (c *Catalog) fetch(ctx context.Context, from ring.NodeID, want ring.CatalogVersions) (ring.Catalog, error) {
	found := c.assemble(want)
	for kind, s := range found {
		if s.Version() == want[kind] {
			continue
		}
		b, err := Call[[]byte](ctx, c.plane, from, "catalog-section", kind)
		if err == nil {
			found[kind], err = ring.UnmarshalSection(ring.Kind(kind), b)
		}
		if err != nil {
			return found, fmt.Errorf("copying the users and functions from node %s: %w", from.Short(), err)
		}
	}
	if found.Versions() != want {
		return found, errCatalogChanged
	}
	return found, nil
}

// attach gives the unpublished map of a lease reply its catalogue. If a section is missing, it returns false and
// fetches the section in the background, because that may take longer than a lease request may.
func (c *Catalog) attach(m *ring.Map, reply *leaseReply) bool {
	if m.Catalog = c.assemble(reply.Catalog); m.Catalog.Versions() == reply.Catalog {
		return true
	}
	if reply.View != nil && c.fetching.CompareAndSwap(false, true) {
		leader, want := reply.View.Leader, reply.Catalog
		c.plane.session.spawn(func(ctx context.Context) {
			defer c.fetching.Store(false)
			found, err := c.fetch(ctx, leader, want)
			if err != nil {
				c.plane.log.Debug("could not fetch the catalogue", "err", err)
			}
			c.fetched.Store(&found)
		})
	}
	return false
}

func (c *Catalog) handleSection(_ context.Context, _ bus.Peer, kind ring.Kind) ([]byte, error) {
	sections := c.plane.Map().Catalog
	if int(kind) >= len(sections) {
		return nil, fmt.Errorf("%w: catalogue section %d", rpc.ErrMalformedCall, kind)
	}
	return sections[kind].MarshalBinary()
}
