package command

// legacyBatchName is the request in which nodes below feature.Batches send pipelined writes:
//
//	name | keys of the first member | concatenated requests of all members
//
// Its reply is that of a batch. This node never runs a member.
const legacyBatchName = "exec-convoy"

func (t *Table) legacyBatchRow() *Row {
	return &Row{
		Name: legacyBatchName, entry: entry{fullName: legacyBatchName, keyed: keyMany, number: t.Len()},
		Group: "generic", Arity: -3, Flags: Write | FreesMemory | legacyBatch, FirstKey: 1, LastKey: -2, KeyStep: 1,
		Fn: func(c *Ctx) { c.Out.Raw(EmptyBatchReply) },
	}
}

// IsLegacyBatch reports whether the row is an older node's counterpart of a batch.
func (r *Row) IsLegacyBatch() bool { return r.Has(legacyBatch) }
