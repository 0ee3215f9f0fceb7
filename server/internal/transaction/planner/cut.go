package planner

import (
	"iter"
	"slices"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// Cut divides the keys of a command into parts, each for one node. The router sends the parts as separate requests, and
// a transaction as steps. [command.Row.JoinReplies] merges their replies.
//
// Parts are numbered in the order of their first keys, and keep the order of the keys. A Cut reuses its memory.
type Cut struct {
	Nodes []int // by part: its node
	Order []int // by key: its part

	keys   []int    // key indexes, sorted by part
	slots  []uint16 // parallel to keys
	starts []int    // each part's offset in keys, and the end of the last
}

// NoNode differs from every result of a primary function, including that for an unassigned slot.
const NoNode = -2

// ByNode makes one part per primary, given the slot of each key. The node perSlot gets one part per slot instead.
func (c *Cut) ByNode(slots []uint16, primary func(slot uint16) int, perSlot int) {
	c.Nodes, c.Order = c.Nodes[:0], slices.Grow(c.Order[:0], len(slots))
	var inline [16]int
	whole := inline[:0] // the parts of all nodes but perSlot, which may have thousands
	bySlot := map[uint16]int{}
	for _, slot := range slots {
		node, part := primary(slot), len(c.Nodes)
		if node != perSlot {
			if i := slices.IndexFunc(whole, func(p int) bool { return c.Nodes[p] == node }); i >= 0 {
				part = whole[i]
			} else {
				whole = append(whole, part)
			}
		} else if known, ok := bySlot[slot]; ok {
			part = known
		} else {
			bySlot[slot] = part
		}
		if c.Order = append(c.Order, part); part == len(c.Nodes) {
			c.Nodes = append(c.Nodes, node)
		}
	}
	c.sort(slots)
}

// ByKey makes one part per key.
func (c *Cut) ByKey(slots []uint16, primary func(slot uint16) int) {
	c.Nodes, c.Order = c.Nodes[:0], c.Order[:0]
	for n, slot := range slots {
		c.Nodes, c.Order = append(c.Nodes, primary(slot)), append(c.Order, n)
	}
	c.sort(slots)
}

// sort groups the keys by counting sort, since there may be a hundred thousand keys and parts.
func (c *Cut) sort(slots []uint16) {
	c.starts = append(c.starts[:0], make([]int, len(c.Nodes)+1)...)
	for _, part := range c.Order {
		c.starts[part]++
	}
	for part := range c.Nodes {
		c.starts[part+1] += c.starts[part]
	}
	c.keys, c.slots = append(c.keys[:0], c.Order...), append(c.slots[:0], slots...)
	for n, part := range slices.Backward(c.Order) {
		c.starts[part]--
		c.keys[c.starts[part]], c.slots[c.starts[part]] = n, slots[n]
	}
}

// Part appends the arguments of a part to dst, and returns them with the slot of each of its keys. src holds stride
// arguments for each key of the command, starting with the key. The part gets the first width of those.
func (c *Cut) Part(dst [][]byte, part int, src [][]byte, stride, width int) (args [][]byte, slots []uint16) {
	from, to := c.starts[part], c.starts[part+1]
	dst = slices.Grow(dst, (to-from)*width)
	for _, n := range c.keys[from:to] {
		for i := range width {
			dst = append(dst, src[n*stride+i])
		}
	}
	return dst, c.slots[from:to:to]
}

// Shares groups the slots of a keyspace-wide command by primary, which is -1 for an unassigned slot.
func Shares(slots iter.Seq[uint16], primary func(slot uint16) int) (shares [][]uint16) {
	var at []int // at[primary+1]-1 is the primary's index in shares
	for slot := range slots {
		node := primary(slot) + 1
		for len(at) <= node {
			at = append(at, 0)
		}
		if at[node] == 0 {
			shares = append(shares, nil)
			at[node] = len(shares)
		}
		shares[at[node]-1] = append(shares[at[node]-1], slot)
	}
	return shares
}

// JoinStreams merges the replies to the parts of an XREAD or XREADGROUP, and reports whether any has entries or an
// error. An error wins, unless a consumer group has delivered entries: the client must get those, and sees the error on
// its next call.
func JoinStreams(row *command.Row, proto uint8, replies [][]byte) (reply []byte, found bool) {
	elements := 0
	for _, part := range replies {
		if n, _, isArray := resp.ParseArray(part); isArray {
			elements += n
		} else if reply == nil {
			reply = part
		}
	}
	w := resp.Writer{Proto: int(proto)}
	switch {
	case reply != nil && (elements == 0 || row.Has(command.ReadOnly)):
		return reply, true
	case elements == 0:
		w.NullArray()
		return w.B, false
	case proto == 3:
		w.Map(elements / 2) // ParseArray counts a map's keys and values separately
	default:
		w.Array(elements)
	}
	for _, part := range replies {
		if n, body, isArray := resp.ParseArray(part); isArray && n > 0 {
			w.Raw(body)
		}
	}
	return w.B, true
}
