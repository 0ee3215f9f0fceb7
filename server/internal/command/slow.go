package command

// IsSlow reports whether the call may take too long for an event loop.
func (r *Row) IsSlow(args [][]byte) bool { return r.Has(Slow) || r.SlowIf != nil && r.SlowIf(args) }

// QueriesPeers reports whether a call without the Admin flag may wait for other nodes.
func (r *Row) QueriesPeers(args [][]byte, standalone bool) bool {
	return r.QueriesPeersIf != nil && r.QueriesPeersIf(args, standalone)
}
