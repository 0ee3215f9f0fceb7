package netloop

// HasListened reports whether the group has begun to accept connections, at any address.
func (g *Group) HasListened() bool { return len(*g.listeners.Load()) > 0 }
