package session

// tracker is a session's part in CLIENT TRACKING.
type tracker struct{}

// tracks reports whether CLIENT TRACKING is on.
func (s *Session) tracks() bool { return false }

// endTracking ends CLIENT TRACKING without a word.
func (s *Session) endTracking() {}
