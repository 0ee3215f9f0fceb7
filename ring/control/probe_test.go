package control

import (
	"net"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
)

// TestUnreached: a port where nobody listens is not reached; one where nobody accepts, as at a process that hangs, is.
func TestUnreached(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := ln.Addr().String()
	if unreached(t.Context(), bus.Identity{}.Net(), addr, time.Minute) {
		t.Error("a port that is listened at is not reached")
	}
	if err := ln.Close(); err != nil {
		t.Fatal(err)
	}
	if !unreached(t.Context(), bus.Identity{}.Net(), addr, time.Minute) {
		t.Error("a port that nobody listens at is reached")
	}
}

// TestUnreachedWithoutAnswer: a node that the network has cut off neither accepts nor refuses. Here the system itself drops what comes for
// a port whose queue is full.
func TestUnreachedWithoutAnswer(t *testing.T) {
	fd, err := syscall.Socket(syscall.AF_INET, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(fd)
	if err := syscall.Bind(fd, &syscall.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Listen(fd, 0); err != nil {
		t.Fatal(err)
	}
	name, err := syscall.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(name.(*syscall.SockaddrInet4).Port))
	const tries = 16 // the queue holds one or two; systems differ
	for range tries {
		d := net.Dialer{Timeout: 100 * time.Millisecond}
		nc, err := d.Dial("tcp", addr)
		if err != nil {
			if !unreached(t.Context(), bus.Identity{}.Net(), addr, 100*time.Millisecond) {
				t.Error("a port that does not answer is reached")
			}
			return
		}
		defer nc.Close()
	}
	t.Skip("this system queues more connections than a port wants")
}

// TestNoVoteForTheDead holds that a node which has just died gets no vote beside the only voter: the two would need each other to decide anything.
func TestNoVoteForTheDead(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nodes := form(t, 2)
		leader := leading(nodes...)
		other := without(nodes, leader)[0]
		l, dead := leader.node.lead.Load(), other.node.Self()
		other.kill()
		l.changeVoter(VoterChange{AddVoter, dead})
		if l.servers()[dead] {
			t.Error("it has a vote")
		}
	})
}

// TestNoVoteForAnothersAddress holds that a node which has died gets no vote where another process listens at its address by now, such as a new node with an empty directory.
func TestNoVoteForAnothersAddress(t *testing.T) {
	virtually(t, func(t *testing.T) {
		nodes := form(t, 2)
		leader := leading(nodes...)
		other := without(nodes, leader)[0]
		l, dead := leader.node.lead.Load(), other.node.Self()
		other.kill()
		ln, err := testNet.Listen(addrOf(other.port + BusOffset))
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		l.changeVoter(VoterChange{AddVoter, dead})
		if l.servers()[dead] {
			t.Error("it has a vote")
		}
	})
}
