package netloop

import "testing"

// A loop outlives a call that blocks: it finishes that batch, and serves the following ones.
func TestBlockingCall(t *testing.T) {
	calls, unblock, returned := make(chan func(), 1), make(chan struct{}), make(chan struct{})
	called := make(chan struct{}, 1)
	var next func()
	_, addr := start(t, Options{
		Loops: 1,
		NewConn: always(&funcs{data: func(c *Conn, p []byte) {
			if echo(c, p); len(calls) > 0 {
				next = <-calls
			}
		}}),
		Blocking: func(*Loop) (call func()) {
			call, next = next, nil
			return call
		},
	})
	nc := dial(t, addr)
	for _, call := range []func(){
		func() { called <- struct{}{} },
		func() { called <- struct{}{}; <-unblock; close(returned) },
		func() { called <- struct{}{}; <-returned },
		func() { called <- struct{}{} },
	} {
		calls <- call
		send(t, nc, "ping")
		expect(t, nc, "ping")
		wait(t, called)
	}
	close(unblock)
	wait(t, returned)
	send(t, nc, "ping")
	expect(t, nc, "ping")
}
