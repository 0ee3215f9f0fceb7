package netloop

import (
	"errors"
	"net"
	"testing"
)

// revocable is a Revocable that passes its abort function to onHandover.
type revocable struct {
	net.Conn
	onHandover func(abort func(error))
	released   chan struct{}
}

func (r revocable) Handover(abort func(error)) (net.Conn, func()) {
	r.onHandover(abort)
	return r.Conn, func() { close(r.released) }
}

func TestAdoptRevocable(t *testing.T) {
	g, _ := start(t, Options{})
	revoked, closed := errors.New("revoked"), make(chan error, 1)
	h := always(&funcs{data: echo, close: func(_ *Conn, err error) { closed <- err }})
	for _, early := range []bool{true, false} {
		a, b := pipe(t)
		var abort func(error)
		r := revocable{a, func(fn func(error)) {
			if abort = fn; early {
				abort(revoked)
			}
		}, make(chan struct{})}
		if g.Loops()[0].Adopt(r, h); !early {
			send(t, b, "x")
			expect(t, b, "x")
			abort(revoked)
		}
		if err := wait(t, closed); err != revoked {
			t.Errorf("Close got %v", err)
		}
		wait(t, r.released)
		expectEnd(t, b)
	}
	a, _ := net.Pipe() // cannot be adopted
	r := revocable{a, func(func(error)) {}, make(chan struct{})}
	g.Loops()[0].Adopt(r, h)
	wait(t, r.released)
}
