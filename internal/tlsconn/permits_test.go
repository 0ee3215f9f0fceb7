package tlsconn

import (
	"crypto/tls"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func allPermits() int { return max(1, runtime.GOMAXPROCS(0)/procsPerPermit) }

func (a *Acceptor) heldPermits() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return allPermits() - a.mu.permits.free
}

// holdPermits takes n permits until release is called.
func (a *Acceptor) holdPermits(n int) (release func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.mu.permits.free -= n
	return func() {
		for range n {
			(&handshake{acceptor: a, phase: computing}).awaitPeer(false)
		}
	}
}

// TestReconnectStorm queues more signatures than fit into HandshakeTimeout.
func TestReconnectStorm(t *testing.T) {
	withAcceptor(t, MaxHandshakes, func(f *fixture) {
		const clients, signing = 30, time.Second
		defer f.holdPermits(allPermits() - 1)()
		f.server.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			<-time.After(signing)
			return nil, nil
		}
		for range clients {
			go f.served(f.dial(1))
		}
		if <-time.After(clients / 2 * signing); f.Stats().Completed < clients/4 {
			f.t.Errorf("after half of the signatures: %+v", f.Stats())
		}
		<-time.After(clients * signing)
		f.expect(Stats{Completed: clients})
	})
}

func TestQueuedHandshakesTimeOut(t *testing.T) {
	withAcceptor(t, 8, func(f *fixture) {
		release := f.holdPermits(allPermits())
		f.dial(1).Write([]byte{typeHandshake})
		<-time.After(maxHandshakeAge / 2)
		f.dial(1).Write([]byte{typeHandshake})
		<-time.After(maxHandshakeAge / 2)
		f.expect(Stats{Pending: 1, TimedOut: 1})
		release()
		<-time.After(HandshakeTimeout - 1)
		f.expect(Stats{Pending: 1, TimedOut: 1})
		<-time.After(1)
		f.expect(Stats{TimedOut: 2})
	})
}

func TestOrderOfPermits(t *testing.T) {
	start := time.Unix(1, 0)
	for age, want := range map[time.Duration][]int{0: {3, 0, 1, 2, 4, 5}, 2 * overloadAge: {3, 5, 0, 4, 1, 2}} {
		var p permits
		all := []*handshake{{}, {}, {answered: start, reads: maxPriorityReads + 1}, {answered: start}, {}, {}}
		for i, h := range slices.Backward(all) {
			h.accepted, h.granted = start.Add(time.Duration(i)), make(chan struct{}, 1)
			p.request(h)
		}
		var got []int
		for holder := (&handshake{phase: computing}); len(got) < len(all); holder = all[got[len(got)-1]] {
			p.release(holder, start.Add(age))
			got = append(got, slices.IndexFunc(all, func(h *handshake) bool { return h.phase == computing }))
		}
		if !slices.Equal(got, want) {
			t.Errorf("after %v: got %v, want %v", age, got, want)
		}
	}
}

func TestEvictionSparesAnsweredHandshakes(t *testing.T) {
	for delay, spared := range map[time.Duration]bool{stalledAfter / 2: true, 2 * stalledAfter: false} {
		withAcceptor(t, 3, func(f *fixture) {
			f.client.VerifyConnection = func(tls.ConnectionState) error {
				<-time.After(delay)
				return nil
			}
			served := make(chan bool)
			go func() { served <- f.served(f.dial(1)) }()
			<-time.After(delay - 1)
			release := f.holdPermits(allPermits())
			for range 5 {
				f.dial(1).Write([]byte{typeHandshake})
				synctest.Wait()
			}
			if release(); <-served != spared {
				f.t.Errorf("a client that replies after %v: served is %v", delay, !spared)
			}
		})
	}
}
