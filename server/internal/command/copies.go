package command

// RunOnCopies executes a ReadOnly row on keys of which this node may have only copies. It changes nothing: expired keys
// are not seen, and stay until their primary removes them. live is called under the locks of all keys, and says whether
// the copy of a slot may be read. If one may not, there is no reply, and the result is false. The row must not wait,
// be Slow, or run a script.
func (c *Ctx) RunOnCopies(row *Row, live func(slot uint16) bool) bool {
	c.Row = row
	c.begin(row)
	set := c.KS.SetOf(c.Slot)
	if row.keyed != keyOne {
		var ok bool
		if set, ok = c.lockSet(row); !ok {
			return true // it has replied why
		}
	}
	c.KS.Lock(set)
	defer c.KS.Unlock(set)
	if !allLive(c, row, live) {
		return false
	}
	c.mode = modeReplicaRead
	c.invoke(row)
	c.mode = modeNormal
	return true
}

func allLive(c *Ctx, row *Row, live func(slot uint16) bool) bool {
	if row.keyed == keyOne {
		return live(c.Slot)
	}
	pos, err := row.KeyPositions(c.Args, c.pos[:0])
	for _, i := range pos {
		if !live(c.SlotOf(c.Args[i])) {
			return false
		}
	}
	return err == nil
}
