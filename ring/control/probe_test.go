package control

import (
	"net"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
)

// TestUnreachable checks that a closed port is unreachable, but a listener that never accepts is reachable.
func TestUnreachable(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := ln.Addr().String()
	if unreachable(t.Context(), bus.Identity{}.Net(), addr, time.Minute) {
		t.Error("a port that is listened at is not reached")
	}
	if err := ln.Close(); err != nil {
		t.Fatal(err)
	}
	if !unreachable(t.Context(), bus.Identity{}.Net(), addr, time.Minute) {
		t.Error("a port that nobody listens at is reached")
	}
}

// TestUnreachableByTimeout simulates a partition with a full accept queue, which makes the kernel drop packets.
func TestUnreachableByTimeout(t *testing.T) {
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
			if !unreachable(t.Context(), bus.Identity{}.Net(), addr, 100*time.Millisecond) {
				t.Error("a port that does not answer is reached")
			}
			return
		}
		defer nc.Close()
	}
	t.Skip("this system queues more connections than a port wants")
}

// TestNoVoteForDeadNode checks that a sole voter does not promote a node that has just died, which would lose quorum.
func TestNoVoteForDeadNode(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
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

// TestNoVoteForReusedAddress checks that a dead node is not promoted when another process listens at its address.
func TestNoVoteForReusedAddress(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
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
