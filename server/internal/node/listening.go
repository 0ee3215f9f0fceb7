package node

// HasListened reports whether the node has begun to accept clients.
func (s *Server) HasListened() bool { return s.group.HasListened() }
