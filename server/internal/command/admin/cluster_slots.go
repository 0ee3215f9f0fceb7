package admin

import (
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// slotsRoom is how many bytes CLUSTER SLOTS may have for each node before it is less exact: see slots.Shorten.
const slotsRoom = 20_000

// clusterSlots is CLUSTER SLOTS: [start, end, primary, replica ...]. A node is [host, port, id, metadata]. Copies that are
// not in sync are left out, because clients would read from them. So neighbours that differ only in these are one range.
func clusterSlots(c *command.Ctx) {
	t := nodeOf(c).Topology()
	nodes := make([][]byte, len(t.Nodes))
	for i := range t.Nodes {
		nodes[i] = t.encodeNode(i, nil, c.Out.Proto)
	}
	sizeOf := func(r *slots.Range) int { // about
		n := slotRangeHead + len(nodes[r.Primary])
		for _, rep := range r.Replicas {
			n += len(nodes[rep])
		}
		return n
	}
	rows := t.primariesFirst(slots.Shorten(t.inSyncRanges(), slotsRoom*len(nodes), sizeOf))
	size := 0
	for i := range rows {
		size += sizeOf(&rows[i].Range)
	}
	w := &c.Out
	w.B = slices.Grow(w.B, size)
	w.Array(len(rows))
	for i := range rows {
		r := &rows[i]
		if r.alone {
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

// slotRangeHead is about how many bytes a range of CLUSTER SLOTS takes beside its nodes.
const slotRangeHead = 24

// inSyncRanges is the slots that have a primary. Neighbours with the same primary and the same copies in sync are one
// range.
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

// sameNodes reports whether two lists without repetitions have the same nodes: the order of copies says nothing.
func sameNodes(a, b []int) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(i int) bool { return !slices.Contains(b, i) })
}

// encodeNode is node i in CLUSTER SLOTS. Its metadata names copies that the row leaves out.
func (t *Topology) encodeNode(i int, copies []int, proto int) []byte {
	n, w := &t.Nodes[i], resp.Writer{Proto: proto}
	w.Array(4)
	w.BulkString(n.Host)
	w.Int(n.clusterPort())
	w.BulkString(n.ID)
	if len(copies) == 0 {
		w.Map(0)
		return w.B
	}
	ids := make([]string, len(copies))
	for k, of := range copies {
		ids[k] = t.Nodes[of].ID
	}
	w.Map(1)
	w.BulkString("replicas")
	w.BulkString(strings.Join(ids, ","))
	return w.B
}

// slotRow is a row of CLUSTER SLOTS; alone = its copies are only in the metadata of the primary.
type slotRow struct {
	slots.Range
	alone bool
}

// primariesFirst returns the ranges that have a primary, in the order of CLUSTER SLOTS.
//
// Some clients, among them redis-py, believe that a node is what the first row that names it says, and ask only primaries
// for their keys. Here most nodes are primary of some slots and have copies of others. So the first rows name each such
// node as primary before it is named as a replica. The very first row can't name replicas that are primaries themselves,
// so it is for a single slot. The other rows follow in the order of their slots.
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
