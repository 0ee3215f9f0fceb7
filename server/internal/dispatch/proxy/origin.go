package proxy

// Origin returns the random number that identifies this event loop in its short-lived write IDs.
func (px *Proxy) Origin() uint64 { return px.ids[kindOf(false)].origin }

// NextNumber returns the sequence number of the next short-lived write ID.
func (px *Proxy) NextNumber() uint64 { return max(px.ids[kindOf(false)].next, 64) } // alloc starts at 64
