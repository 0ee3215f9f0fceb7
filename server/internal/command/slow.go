package command

// IsSlow reports whether this call may take long, so that it must not run on a loop.
func (r *Row) IsSlow(args [][]byte) bool { return r.Has(Slow) || r.SlowIf != nil && r.SlowIf(args) }

// Surveys reports whether a call may wait for other nodes, although its row is not one of an administrator.
func (r *Row) Surveys(args [][]byte, standalone bool) bool {
	return r.AsksPeers != nil && r.AsksPeers(args, standalone)
}
