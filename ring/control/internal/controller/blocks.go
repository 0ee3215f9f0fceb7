package controller

import "github.com/ringcache/ringcache/ring"

// Every client reads the slot map, and a fragmented map is long. Choosing the least loaded node for each slot would
// alternate between nodes, so the choice is made per block of adjacent slots. A pass visits slots in ascending order.

// blocksPerNode keeps each block a small fraction of a node's share.
const blocksPerNode = 32

// blocks caches the choices made for the current block.
type blocks struct {
	chosen struct {
		block int // 1 + the block for which node was chosen; 0 if none
		node  ring.Index
	}
	replicas struct {
		block int   // 1 + the block for which the counts were taken; 0 if none
		of    []int // each node's replica count at the start of the block
	}
}

// block returns the block number of slot i.
func (p *pass) block(i int) int { return i * blocksPerNode * len(p.nodes) / ring.Slots }

// The previous slot's node is preferred unless it has over neighbourSlackBlocks blocks more than the least loaded node.
const neighbourSlackBlocks = 4

// lightest returns the node matching may with the fewest slots for its weight. Standbys and leaving nodes come last.
// The previous slot's node wins if it is nearly as light, or each departure would fragment the map further.
func (p *pass) lightest(i int, may func(ring.Index) bool) ring.Index {
	t, neighbour := &p.blocks.chosen, ring.None
	newRange := i == 0 || p.Map.Slots[i-1].Primary != p.Map.Slots[i].Primary
	switch {
	case !newRange && t.block > 0:
		neighbour = t.node // the node chosen for the previous slot
	case i > 0:
		neighbour = p.Map.Slots[i-1].Primary
	}
	if now := p.block(i) + 1; newRange || now != t.block || t.node == ring.None || !may(t.node) {
		t.block, t.node = now, ring.None
		for k := range p.nodes {
			if r := ring.Index(k); may(r) && (t.node == ring.None || p.lighter(r, t.node)) {
				t.node = r
			}
		}
		if neighbour != ring.None && may(neighbour) && p.nearlyAsLight(neighbour, t.node) {
			t.node = neighbour
		}
	}
	return t.node
}

func (p *pass) nearlyAsLight(a, lightest ring.Index) bool {
	x, y := &p.Map.Nodes[a], &p.Map.Nodes[lightest]
	if stays, other := x.Weight > 0 && p.placeable(a), y.Weight > 0 && p.placeable(lightest); stays != other {
		return false
	}
	more := neighbourSlackBlocks * ring.Slots / (blocksPerNode * len(p.nodes))
	return p.counts[a].Primaries*max(1, y.Weight) <= (p.counts[lightest].Primaries+more)*max(1, x.Weight)
}

// replicaCountsAt returns each node's replica count as of the start of slot i's block.
func (p *pass) replicaCountsAt(i int) []int {
	c := &p.blocks.replicas
	if now := p.block(i) + 1; now != c.block {
		c.block, c.of = now, c.of[:0]
		for k := range p.counts {
			c.of = append(c.of, p.counts[k].Replicas)
		}
	}
	return c.of
}
