package replication

// Backpressure is what a replica asks of a primary while it is short of disk space or memory. It goes on applying
// and acknowledging. Delayed acknowledgements would stall reads behind the replication barrier, and would not stop a
// client that ignores replies. A request ends with its connection.
type Backpressure uint8

// The degrees of backpressure, which are sent in a frame.
const (
	NoBackpressure Backpressure = iota
	PauseSyncs                  // full syncs wait
	PauseWrites                 // so do new writes to the replica's slots
)

// ReportBackpressure appends a Pressure frame if b is new to the primary, which must support
// feature.JournalBackpressure. The goroutine that calls Receive calls it.
func (r *Receiver) ReportBackpressure(out []byte, b Backpressure) []byte {
	if !r.started || r.backpressure == b {
		return out
	}
	r.backpressure = b
	return appendFrame(out, framePressure, uint8(b), 0)
}

// Backpressure returns what ReportBackpressure has reported last.
func (r *Receiver) Backpressure() Backpressure { return r.backpressure }

// Backpressure returns the replica's request. The Sender pauses full syncs, and its caller writes. It takes no lock.
func (s *Sender) Backpressure() Backpressure { return Backpressure(s.backpressure.Load()) }

func (s *Sender) setBackpressure(b Backpressure) {
	s.backpressure.Store(uint32(min(b, PauseWrites)))
	s.updateNeedsSync()
}
