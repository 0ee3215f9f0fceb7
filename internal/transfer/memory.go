package transfer

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/client"
)

// The memory model of the store, in bytes. TestMemoryEstimate compares it with real nodes.
const (
	keyOverhead = 20
	ttlOverhead = 8

	// With the default settings, a collection is packed up to packedElements of packedElementBytes each.
	packedElements     = 128
	packedElementBytes = 64
	packedOverhead     = 3 // per element

	// With longer elements, it is packed up to oversizedBytes, and up to oversizedCost for elements times bytes.
	oversizedBytes = 8 << 10
	oversizedCost  = 32 << 10

	objectOverhead = 300 // of a collection that is not packed

	// Blocks are rounded up to a size class, by one part in roundingParts on average.
	roundingParts = 16
)

// elementOverhead is the cost of one element of a collection that is not packed, beyond its bytes.
var elementOverhead = map[string]int64{"hash": 16, "set": 14, "zset": 40, "list": packedOverhead}

// estimateMemory returns the bytes that one copy of a key takes on the target.
func estimateMemory(e *Entry) int64 {
	bytes := keyOverhead + int64(len(e.Key)) + e.Size + e.Size/roundingParts
	if e.ExpireAt != 0 {
		bytes += ttlOverhead
	}
	switch {
	case e.Type == "stream":
		return bytes + objectOverhead
	case e.Elements == 0 || isPacked(e):
		return bytes + e.Elements*packedOverhead
	}
	return bytes + objectOverhead + e.Elements*elementOverhead[e.Type]
}

// isPacked guesses whether the target stores a collection as a listpack.
func isPacked(e *Entry) bool {
	short := e.Size <= e.Elements*packedElementBytes
	cheap := e.Size <= oversizedBytes && e.Elements*e.Size <= oversizedCost
	return e.Elements <= packedElements && (short || cheap)
}

// NodeMemory is the memory of one node of the target, in bytes.
type NodeMemory struct {
	Addr      string `json:"addr"`
	Used      int64  `json:"used_bytes"`
	Needed    int64  `json:"needed_bytes"` // for its part of the import
	MaxMemory int64  `json:"maxmemory"`    // 0 for no limit
	Machine   int64  `json:"machine_bytes"`
	Policy    string `json:"-"` // maxmemory-policy; "" if unknown

	ID          string `json:"-"`
	Tolerance   int64  `json:"-"` // by which the data may exceed the limit
	JournalFree int64  `json:"-"` // free disk space; 0 if unknown, or without persistence
}

// Limit returns maxmemory or, without one, the memory of the machine or container. It is 0 if unknown.
func (n NodeMemory) Limit() int64 {
	if n.MaxMemory > 0 {
		return n.MaxMemory
	}
	return n.Machine
}

// Fits reports whether the node stays within its limit.
func (n NodeMemory) Fits() bool { return n.Limit() == 0 || n.Used+n.Needed <= n.Limit()+n.Tolerance }

// Memory returns the memory of the nodes that answer. Needed and Tolerance are 0.
func (t *Target) Memory(ctx context.Context) (nodes []NodeMemory, err error) {
	var status *client.Status
	var resources *client.Resources
	err = t.withConn(ctx, func(ctx context.Context, c *client.Conn) (err error) {
		if status, err = c.Status(ctx); err == nil {
			resources, err = c.Resources(ctx, 0)
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the target's memory use: %w", err)
	}
	return nodeMemory(status, resources), nil
}

// nodeMemory prefers a node's own sample to the status, whose load figures lag in large clusters.
func nodeMemory(status *client.Status, resources *client.Resources) (nodes []NodeMemory) {
	for _, r := range resources.Nodes {
		if i := slices.IndexFunc(status.Nodes, func(n client.NodeStatus) bool { return n.ID == r.ID }); i >= 0 {
			n := status.Nodes[i]
			m := NodeMemory{ID: n.ID, Addr: n.Addr, Used: n.MemoryBytes, MaxMemory: r.MemoryLimit, Machine: r.MemoryMachine, Policy: r.MemoryPolicy}
			if len(r.Samples) > 0 {
				last := &r.Samples[len(r.Samples)-1]
				if m.Used = last.MemoryUsed; status.Persistence.AppendOnly {
					m.JournalFree = last.DiskFree
				}
			}
			nodes = append(nodes, m)
		}
	}
	return nodes
}
