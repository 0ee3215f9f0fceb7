package command

// ExecuteOnReplica runs a ReadOnly row on slots of which this node may be only a replica. Expired keys are hidden but
// not deleted. readable is called under the latches; if it rejects a slot, there is no reply and the result is false.
// The row must not block, be Slow, or run a script.
func (c *Ctx) ExecuteOnReplica(row *Row, readable func(slot uint16) bool) bool {
	c.Row = row
	c.resetEffects(row)
	set := c.KS.SetOf(c.Slot)
	if row.keyed != keyOne {
		var ok bool
		if set, ok = c.lockSet(row); !ok {
			return true // lockSet has replied with the error
		}
	}
	c.KS.Lock(set)
	defer c.KS.Unlock(set)
	if !allReadable(c, row, readable) {
		return false
	}
	c.mode = modeReplicaRead
	c.invoke(row)
	c.mode = modeNormal
	return true
}

func allReadable(c *Ctx, row *Row, readable func(slot uint16) bool) bool {
	if row.keyed == keyOne {
		return readable(c.Slot)
	}
	pos, err := row.KeyPositions(c.Args, c.pos[:0])
	for _, i := range pos {
		if !readable(c.SlotOf(c.Args[i])) {
			return false
		}
	}
	return err == nil
}
