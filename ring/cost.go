package ring

// Cost is a slot's size and load.
type Cost struct {
	Keys, Bytes int64
	Ops         float64 // recent operations per second
}

// Bounded clamps c's fields, so that sums over all slots and replicas cannot overflow.
func (c Cost) Bounded() Cost {
	const most = maxCost / (MaxReplicas + 1)
	c.Keys, c.Bytes = min(max(c.Keys, 0), most), min(max(c.Bytes, 0), most)
	if !(c.Ops > 0) { // also catches NaN
		c.Ops = 0
	}
	c.Ops = min(c.Ops, most/opsUnit)
	return c
}
