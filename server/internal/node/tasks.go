package node

import "sync"

// taskGroup counts the node's background goroutines. Unlike with a sync.WaitGroup, Go may be called at any time during
// or after Wait: the control plane and the bus still call into a node that is closing.
type taskGroup struct {
	mu      sync.Mutex
	running int
	idle    chan struct{} // closed when running drops to 0; nil before the first task
}

// Go runs fn on a new goroutine.
func (g *taskGroup) Go(fn func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.running++; g.running == 1 {
		g.idle = make(chan struct{})
	}
	go func() {
		fn() // the cleanup is not deferred, so that Wait cannot return while a panic ends the process
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.running--; g.running == 0 {
			close(g.idle)
		}
	}()
}

// Wait returns once there has been a moment at which no task was running.
func (g *taskGroup) Wait() {
	g.mu.Lock()
	idle := g.idle
	g.mu.Unlock()
	if idle != nil {
		<-idle
	}
}
