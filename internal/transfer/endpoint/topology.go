package endpoint

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/ring"
)

// queryTimeout bounds the questions to one node about its cluster.
const queryTimeout = 30 * time.Second

// ErrTopology is wrapped when a source cluster's slots have moved or are moving. Keys may then be read twice or never.
var ErrTopology = errors.New("the source cluster must not reshard or fail over during an import")

// Shard is a server that has a part of the source's keys, or all of them.
type Shard struct {
	Endpoint
	Slots *slots.Set // nil unless the server is a primary of a cluster
}

// Serves reports whether a key belongs to the shard. An abandoned slot migration leaves a primary with other keys,
// which clients cannot see. The slot's real primary may have another value for them, or none.
func (s Shard) Serves(key []byte) bool { return s.Slots == nil || s.Slots.Has(ring.SlotOf(key)) }

// Topology lists the servers that together have each key of the source once.
type Topology struct {
	Cluster bool
	Shards  []Shard // sorted by address
}

// Discover returns the primaries of the cluster that e belongs to, or e itself if it is a standalone server.
func (e Endpoint) Discover(ctx context.Context) (Topology, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	c, err := e.Dial(ctx)
	if err != nil {
		return Topology{}, err
	}
	defer c.Close()
	t, err := e.discover(ctx, c)
	if err != nil {
		return Topology{}, fmt.Errorf("source %s: %w", e, err)
	}
	return t, nil
}

func (e Endpoint) discover(ctx context.Context, c *client.Conn) (Topology, error) {
	// A refused CLUSTER SLOTS would not prove that there are no other shards, so INFO decides.
	info, err := Info(ctx, c, "default")
	switch {
	case err != nil:
		return Topology{}, err
	case info["sentinel_masters"] != "":
		return Topology{}, errors.New("this is a Sentinel: give the address of the primary or of a replica")
	case info["cluster_enabled"] != "1":
		return Topology{Shards: []Shard{{Endpoint: e}}}, nil
	}
	reply, err := c.Do(ctx, "CLUSTER", "SLOTS")
	if err != nil {
		return Topology{}, fmt.Errorf("CLUSTER SLOTS: %w", err)
	}
	shards, err := e.parseSlots(reply)
	return Topology{Cluster: true, Shards: shards}, err
}

// parseSlots reads e's reply to CLUSTER SLOTS, which must give each slot one primary.
func (e Endpoint) parseSlots(reply client.Value) ([]Shard, error) {
	malformed := errors.New("malformed reply to CLUSTER SLOTS")
	var shards []Shard
	var covered slots.Set
	for _, row := range reply.Elems {
		if len(row.Elems) < 3 || len(row.Elems[2].Elems) < 2 {
			return nil, malformed
		}
		first, last, primary := row.Elems[0].Int, row.Elems[1].Int, row.Elems[2].Elems
		if first < 0 || first > last || last >= slots.Count {
			return nil, malformed
		}
		host := primary[0].Str
		if host == "" { // stands for the host that was asked
			host, _, _ = net.SplitHostPort(e.Addr)
		}
		node := e
		node.Addr = net.JoinHostPort(host, strconv.FormatInt(primary[1].Int, 10))
		i, found := slices.BinarySearchFunc(shards, node.Addr, func(s Shard, addr string) int {
			return strings.Compare(s.Addr, addr)
		})
		if !found {
			shards = slices.Insert(shards, i, Shard{Endpoint: node, Slots: new(slots.Set)})
		}
		for slot := uint16(first); slot <= uint16(last); slot++ {
			if covered.Has(slot) {
				return nil, malformed
			}
			covered.Add(slot)
			shards[i].Slots.Add(slot)
		}
	}
	if missing := slots.Count - covered.Len(); missing > 0 {
		return nil, fmt.Errorf("%d slots of the cluster have no primary", missing)
	}
	return shards, nil
}

// Check calls Shard.Check for each primary of a cluster.
func (t Topology) Check(ctx context.Context) error {
	if !t.Cluster {
		return nil
	}
	for _, s := range t.Shards {
		c, err := s.Dial(ctx)
		if err != nil {
			return err
		}
		err = s.Check(ctx, c)
		_ = c.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

// Check returns ErrTopology unless the shard, to which c is connected, is still the primary of exactly its slots, and
// migrates none.
func (s Shard) Check(ctx context.Context, c *client.Conn) error {
	if s.Slots == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	reply, err := c.Do(ctx, "CLUSTER", "NODES")
	if err != nil {
		return fmt.Errorf("source %s: CLUSTER NODES: %w", s, err)
	}
	return s.checkNodes(reply.Str)
}

// checkNodes is Check for a reply to CLUSTER NODES. Only a node's own line shows its migrations.
func (s Shard) checkNodes(nodes string) error {
	const flagsField, slotsField = 2, 8
	for line := range strings.Lines(nodes) {
		fields := strings.Fields(line)
		if len(fields) < slotsField || !strings.Contains(fields[flagsField], "myself") {
			continue
		}
		if !strings.Contains(fields[flagsField], "master") {
			return fmt.Errorf("%s is no longer a primary: %w", s, ErrTopology)
		}
		var served slots.Set
		for _, field := range fields[slotsField:] {
			field, migrating := strings.CutPrefix(field, "[")
			from, to, isRange := strings.Cut(field, "-")
			if migrating || !isRange {
				to = from
			}
			first, firstErr := strconv.ParseUint(from, 10, 16)
			last, lastErr := strconv.ParseUint(to, 10, 16)
			if firstErr != nil || lastErr != nil || last >= slots.Count {
				return fmt.Errorf("source %s: CLUSTER NODES has the invalid slot range %.40q", s, field)
			}
			if migrating {
				return fmt.Errorf("slot %d is migrating to or from %s: %w", first, s, ErrTopology)
			}
			for slot := first; slot <= last; slot++ {
				served.Add(uint16(slot))
			}
		}
		if served != *s.Slots {
			return fmt.Errorf("the slots of %s have changed: %w", s, ErrTopology)
		}
		return nil
	}
	return fmt.Errorf("source %s: CLUSTER NODES does not list the node itself", s)
}
