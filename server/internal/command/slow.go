package command

// IsSlow reports whether the call may take too long for an event loop.
func (r *Row) IsSlow(args [][]byte) bool { return r.Has(Slow) || r.SlowIf != nil && r.SlowIf(args) }

// QueriesPeers reports whether a call without the Admin flag may wait for other nodes.
func (r *Row) Surveys(args [][]byte, standalone bool) bool {
	return r.AsksPeers != nil && r.AsksPeers(args, standalone)
}
