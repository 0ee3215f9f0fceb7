package session

// monitors reports whether the client has called MONITOR.
func (s *Session) monitors() bool { return false }
