package proxy

// Origin returns the origin of this event loop's short-lived write IDs.
func (l *Proxy) Origin() uint64 { return l.numbers[kindOf(false)].origin }

// NextNumber returns the sequence number of the next short-lived write ID.
func (l *Proxy) NextNumber() uint64 { return max(l.numbers[kindOf(false)].next, 64) } // alloc starts at 64
