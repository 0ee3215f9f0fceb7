package broker

// BufferedBytes returns the size of the events that wait for a peer or for an event loop.
func (b *Broker) BufferedBytes() int64 {
	b.inbox.mu.Lock()
	n := b.inbox.mu.len()
	b.inbox.mu.Unlock()
	if listeners := b.listeners.Load(); listeners != nil && b.unacked.Load() > 0 {
		most := 0 // large events are shared between the streams
		for _, l := range *listeners {
			l.out.Lock()
			most = max(most, l.out.len())
			l.out.Unlock()
		}
		n += most
	}
	return int64(n)
}
