package tlsconn

import "net"

// Handshake runs the handshake of a connection from [Server] within a's limits on number, memory and CPU time. Unlike
// Accept it blocks, and leaves the deadline, logging and closing to the caller.
func (a *Acceptor) Handshake(c *Conn) error {
	done := make(chan error, 1)
	if !a.start(sourceOf(c.RemoteAddr()), func(h *handshake) {
		err := h.establish(c)
		h.cancel(nil)
		a.mu.Lock()
		a.remove(h)
		a.mu.Unlock()
		done <- err
	}) {
		return net.ErrClosed
	}
	return <-done
}
