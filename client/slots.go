package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
)

// Slots returns the slot assignment in ascending ranges. It reports client addresses, as in [Status], instead of the
// shard ports that CLUSTER SLOTS lists.
func (c *Conn) Slots(ctx context.Context) ([]SlotRange, error) {
	v, err := c.cluster(ctx, "SLOTS")
	if err != nil {
		return nil, err
	}
	rows, err := v.Array()
	if err != nil {
		return nil, err
	}
	ranges, err := placement(rows)
	if err != nil {
		return nil, fmt.Errorf("CLUSTER SLOTS: %w", err)
	}
	s, err := c.Status(ctx)
	if refused := (*ServerError)(nil); errors.As(err, &refused) {
		return ranges, nil // this is not ringcache: each node has only one address
	} else if err != nil {
		return nil, err
	}
	s.clientAddrs(ranges)
	return ranges, nil
}

// placement reads the rows of CLUSTER SLOTS.
func placement(rows []Value) ([]SlotRange, error) {
	ranges, named := make([]SlotRange, len(rows)), map[string]SlotNode{}
	for i, row := range rows {
		r, err := slotRange(row)
		if err != nil {
			return nil, err
		}
		ranges[i], named[r.Primary.ID] = r, r.Primary
		for _, n := range r.Replicas {
			named[n.ID] = n
		}
	}
	for i, row := range rows {
		for id := range strings.SplitSeq(metadata(row.Elems[2], "replicas"), ",") {
			if n, ok := named[id]; ok {
				ranges[i].Replicas = append(ranges[i].Replicas, n)
			}
		}
	}
	slices.SortFunc(ranges, func(a, b SlotRange) int { return cmp.Compare(a.Start, b.Start) })
	return mergeAdjacent(ranges), nil
}

// clientAddrs replaces the addresses of shard ports by the client addresses of the same nodes.
func (s *Status) clientAddrs(ranges []SlotRange) {
	put := func(n *SlotNode) {
		for i := range s.Nodes {
			if is := &s.Nodes[i]; is.ID == n.ID && is.ShardAddr == n.Addr {
				n.Addr = is.Addr
			} else if is.ID == n.ID && is.TLSShardAddr == n.Addr {
				n.Addr = is.TLSAddr
			}
		}
	}
	for i := range ranges {
		put(&ranges[i].Primary)
		for k := range ranges[i].Replicas {
			put(&ranges[i].Replicas[k])
		}
	}
}

// mergeAdjacent merges neighboring ranges that have the same nodes.
func mergeAdjacent(ranges []SlotRange) []SlotRange {
	out := ranges[:0]
	for _, r := range ranges {
		if n := len(out); n > 0 && out[n-1].End+1 == r.Start && out[n-1].Primary == r.Primary && slices.Equal(out[n-1].Replicas, r.Replicas) {
			out[n-1].End = r.End
			continue
		}
		out = append(out, r)
	}
	return out
}

// slotRange reads one row of CLUSTER SLOTS: first slot, last slot, primary, replicas.
func slotRange(row Value) (SlotRange, error) {
	if len(row.Elems) < 3 {
		return SlotRange{}, errors.New("slot range without a primary")
	}
	start, err := row.Elems[0].Int64()
	if err != nil {
		return SlotRange{}, err
	}
	end, err := row.Elems[1].Int64()
	if err != nil {
		return SlotRange{}, err
	}
	if start < 0 || start > end || end >= TotalSlots {
		return SlotRange{}, fmt.Errorf("invalid slot range %d-%d", start, end)
	}
	r := SlotRange{Start: int(start), End: int(end), Replicas: []SlotNode{}}
	for i, e := range row.Elems[2:] {
		node, err := slotNode(e)
		if err != nil {
			return SlotRange{}, err
		}
		if i == 0 {
			r.Primary = node
		} else {
			r.Replicas = append(r.Replicas, node)
		}
	}
	return r, nil
}

// metadata looks up name in a node's CLUSTER SLOTS metadata. A primary's "replicas" entry lists the IDs of the replicas
// omitted from its row.
func metadata(node Value, name string) string {
	if len(node.Elems) < 4 {
		return ""
	}
	pairs := node.Elems[3].Elems
	for i := 0; i+1 < len(pairs); i += 2 {
		if key, err := pairs[i].Text(); err == nil && key == name {
			text, _ := pairs[i+1].Text()
			return text
		}
	}
	return ""
}

// slotNode parses one node of a CLUSTER SLOTS row: endpoint, port, ID and metadata. If the endpoint is a hostname or
// null, the metadata has the IP address, which is how [Status] names the node.
func slotNode(v Value) (SlotNode, error) {
	if len(v.Elems) < 3 {
		return SlotNode{}, errors.New("a node without host, port and id")
	}
	host, err := v.Elems[0].Text()
	if ip := metadata(v, "ip"); ip != "" {
		host = ip
	} else if err != nil {
		return SlotNode{}, err
	}
	port, err := v.Elems[1].Int64()
	if err != nil {
		return SlotNode{}, err
	}
	id, err := v.Elems[2].Text()
	if err != nil {
		return SlotNode{}, err
	}
	return SlotNode{ID: id, Addr: net.JoinHostPort(host, strconv.FormatInt(port, 10))}, nil
}
