package admin

import (
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// slotsBytesPerNode is the size budget of CLUSTER SLOTS. A larger reply is made less precise: see slots.Shorten.
const slotsBytesPerNode = 20_000

// clusterSlots implements CLUSTER SLOTS: [start, end, primary, replica ...], nodes as [endpoint, port, id, metadata].
// Out-of-sync replicas are omitted, because clients would read from them.
func clusterSlots(c *command.Ctx) {
	t := callerTopology(c)
	nodes := make([][]byte, len(t.Nodes))
	for i := range t.Nodes {
		nodes[i] = t.encodeNode(i, nil, c.Out.Proto)
	}
	sizeOf := func(r *slots.Range) int { // estimates the range's bytes in the reply
		n := slotRangeHead + len(nodes[r.Primary])
		for _, rep := range r.Replicas {
			n += len(nodes[rep])
		}
		return n
	}
	rows := t.primariesFirst(slots.Shorten(t.inSyncRanges(), slotsBytesPerNode*len(nodes), sizeOf))
	size := 0
	for i := range rows {
		size += sizeOf(&rows[i].Range)
	}
	w := &c.Out
	w.B = slices.Grow(w.B, size)
	w.Array(len(rows))
	for i := range rows {
		r := &rows[i]
		if r.primaryOnly {
			w.Array(3)
			w.Int(int64(r.Start))
			w.Int(int64(r.End))
			w.Raw(t.encodeNode(r.Primary, r.Replicas, w.Proto))
			continue
		}
		w.Array(3 + len(r.Replicas))
		w.Int(int64(r.Start))
		w.Int(int64(r.End))
		w.Raw(nodes[r.Primary])
		for _, rep := range r.Replicas {
			w.Raw(nodes[rep])
		}
	}
}

// slotRangeHead is the approximate size of a CLUSTER SLOTS range in bytes, excluding its nodes.
const slotRangeHead = 24

// inSyncRanges returns the assigned slots, merging adjacent ranges with the same primary and in-sync replicas.
func (t *Topology) inSyncRanges() []slots.Range {
	ranges := make([]slots.Range, 0, len(t.Slots))
	for i := range t.Slots {
		r := &t.Slots[i]
		if r.Primary < 0 {
			continue
		}
		if n := len(ranges); n > 0 && ranges[n-1].End+1 == r.Start && ranges[n-1].Primary == r.Primary && sameNodes(ranges[n-1].Replicas, r.Replicas) {
			ranges[n-1].End = r.End
			continue
		}
		ranges = append(ranges, slots.Range{Start: r.Start, End: r.End, Primary: r.Primary, Replicas: r.Replicas})
	}
	return ranges
}

// sameNodes reports whether two duplicate-free lists have the same elements, in any order.
func sameNodes(a, b []int) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(i int) bool { return !slices.Contains(b, i) })
}

// encodeNode encodes node i for CLUSTER SLOTS. The given replicas, which the row omits, go into its metadata.
func (t *Topology) encodeNode(i int, replicas []int, proto int) []byte {
	n, w := &t.Nodes[i], resp.Writer{Proto: proto}
	w.Array(4)
	endpoint, isIP := t.endpoint(n)
	if t.EndpointType == endpointUnknown {
		w.Null()
	} else {
		w.BulkString(endpoint)
	}
	w.Int(n.clusterPort())
	w.BulkString(n.ID)
	var metadata []string
	if !isIP {
		metadata = append(metadata, "ip", n.Host)
	}
	if n.Hostname != "" && t.EndpointType != endpointHostname {
		metadata = append(metadata, "hostname", n.Hostname)
	}
	if n.Zone != "" {
		metadata = append(metadata, "availability-zone", n.Zone)
	}
	if len(replicas) > 0 {
		ids := make([]string, len(replicas))
		for k, of := range replicas {
			ids[k] = t.Nodes[of].ID
		}
		metadata = append(metadata, "replicas", strings.Join(ids, ","))
	}
	w.Map(len(metadata) / 2)
	for _, text := range metadata {
		w.BulkString(text)
	}
	return w.B
}

// slotRow is a row of CLUSTER SLOTS. With primaryOnly, its replicas appear only in the primary's metadata.
type slotRow struct {
	slots.Range
	primaryOnly bool
}

// primariesFirst orders the assigned ranges for CLUSTER SLOTS.
//
// Some clients, such as redis-py, take a node's role from the first row that names it, and ask only primaries for their
// keys. Most nodes here have both roles, so each must appear as a primary before it appears as a replica. To break a
// cycle, one row covers a single slot and omits its replicas. The remaining rows follow in slot order.
func (t *Topology) primariesFirst(ranges []slots.Range) []slotRow {
	unknown := make([]bool, len(t.Nodes)) // primaries that no row has named yet
	left := 0
	rest := make([]slots.Range, 0, len(ranges))
	for i := range ranges {
		if p := ranges[i].Primary; p >= 0 {
			rest = append(rest, ranges[i])
			if !unknown[p] {
				unknown[p] = true
				left++
			}
		}
	}
	rows := make([]slotRow, 0, len(rest)+1)
	for left > 0 {
		before, first := left, -1
		for i := range rest {
			r := &rest[i]
			if r.Primary < 0 || !unknown[r.Primary] {
				continue
			}
			if !slices.ContainsFunc(r.Replicas, func(rep int) bool { return unknown[rep] }) {
				unknown[r.Primary] = false
				left--
				rows = append(rows, slotRow{*r, false})
				r.Primary = -1
			} else if first < 0 || rest[first].Start == rest[first].End && r.Start < r.End {
				first = i
			}
		}
		if left < before || first < 0 {
			continue
		}
		r := &rest[first]
		unknown[r.Primary] = false
		left--
		one := slotRow{*r, true}
		one.End = one.Start
		rows = append(rows, one)
		if r.Start == r.End {
			r.Primary = -1
		} else {
			r.Start++
		}
	}
	for i := range rest {
		if rest[i].Primary >= 0 {
			rows = append(rows, slotRow{rest[i], false})
		}
	}
	return rows
}
