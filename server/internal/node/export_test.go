package node

import "context"

// Private names for the tests of package node_test. Those tests cannot be in this package, because nodetest imports it.

const (
	ErrPanicked         = errPanicked
	MaxLinger           = lingerTimeout
	MaintenanceInterval = maintenanceInterval
)

func (s *Server) StatusReportJSON() []byte { return s.statusJSON() }

func (s *Server) Linger(ctx context.Context) { s.linger(ctx) }

func (s *Server) LimitChanged() chan struct{} { return s.newLimit }

// Idle reports whether the first event loop may tick less often. It must be called on that loop.
func (s *Server) Idle() bool { return s.loops[0].idle() }

// CollectGarbage runs the collection that the ledger would ask for.
func (s *Server) CollectGarbage() {
	done := make(chan struct{})
	s.collectGarbage(func() { close(done) })
	<-done
}
