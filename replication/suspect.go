package replication

// suspectDivisor divides NodeTimeout to give the acknowledgement latency above which a replica is a suspect.
const suspectDivisor = 10

// Suspect reports whether the replica is silent, refuses connections or acknowledges late, so that the network may be
// at fault.
func (s *Sender) Suspect() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	late := s.mu.sampleAt != 0 && s.mu.now-s.mu.sample >= s.opt.NodeTimeout/suspectDivisor
	return late || s.mu.silent || s.mu.refused
}
