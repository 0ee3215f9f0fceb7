package transfer

import (
	"context"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/slots"
)

// SlotBytes holds a size for each slot.
type SlotBytes [slots.Count]int64

// placement is the view "slots".
type placement struct {
	Nodes  []string `json:"nodes"` // IDs, to which the ranges have indexes
	Ranges []struct {
		First    uint16 `json:"first"`
		Last     uint16 `json:"last"`
		Primary  uint   `json:"primary"`
		Replicas []uint `json:"replicas"`
		Lagging  []uint `json:"lagging"`
	} `json:"ranges"`
}

// ByNode sums the slots of which each node is the primary or a replica. The result is keyed by node ID.
func (t *Target) ByNode(ctx context.Context, bytes *SlotBytes) (map[string]int64, error) {
	var p placement
	err := t.withConn(ctx, func(ctx context.Context, c *client.Conn) error { return c.View(ctx, "slots", struct{}{}, &p) })
	if err != nil {
		return nil, fmt.Errorf("read the target's slots: %w", err)
	}
	return p.byNode(bytes), nil
}

func (p *placement) byNode(bytes *SlotBytes) map[string]int64 {
	sums := map[string]int64{}
	for _, r := range p.Ranges {
		var sum int64
		for slot := r.First; slot <= min(r.Last, slots.Count-1); slot++ {
			sum += bytes[slot]
		}
		for _, node := range slices.Concat([]uint{r.Primary}, r.Replicas, r.Lagging) {
			if node < uint(len(p.Nodes)) {
				sums[p.Nodes[node]] += sum
			}
		}
	}
	return sums
}
