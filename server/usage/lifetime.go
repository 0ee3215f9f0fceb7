package usage

// Lifetime answers the figures that only grow, counted from the start of the node, and how often [Node.Reset] was called.
func (n *Node) Lifetime() (counts Counts, resets uint32) { return n.sums(), n.resets.Load() }
