package proxy

// Origin is in the ids of the writes that this loop sends to other nodes, unless they are long or may wait.
func (l *Proxy) Origin() uint64 { return l.numbers[kindOf(false)].origin }

// NextNumber is the number in the next of these ids.
func (l *Proxy) NextNumber() uint64 { return max(l.numbers[kindOf(false)].next, 64) } // see numbering.id
