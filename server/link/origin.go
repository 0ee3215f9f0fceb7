package link

// Origin is in the ids of the writes that this loop sends to other nodes, unless they are long or may wait.
func (l *Loop) Origin() uint64 { return l.numbers[kindOf(false)].origin }
