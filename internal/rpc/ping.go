package rpc

import (
	"context"
	"net"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/ring"
)

// pingCall has no handler. Every version replies to an unknown call, and any reply will do.
const pingCall = "ping"

// Pinger measures round trips to one node, on a connection of its own. It is not safe for concurrent use.
type Pinger struct {
	Self    bus.Identity
	Peer    ring.NodeID
	Timeout time.Duration // for a round trip; a dial, which takes several, gets twice as long

	nc net.Conn
}

// Ping makes one round trip, and dials addr first if it has no connection. The result excludes the dial. Where the
// kernel measures round trips, it also excludes the time for which either process waits for a CPU.
func (p *Pinger) Ping(ctx context.Context, addr string) (time.Duration, error) {
	if p.nc == nil {
		dialing, cancel := context.WithTimeout(ctx, 2*p.Timeout)
		defer cancel()
		nc, _, err := bus.Dial(dialing, addr, bus.KindControl, p.Self, string(p.Peer))
		if err != nil {
			return 0, err
		}
		p.nc = nc
	}
	nc, began := p.nc, time.Now()
	defer context.AfterFunc(ctx, func() { _ = nc.Close() })()
	_ = nc.SetDeadline(began.Add(p.Timeout))
	err := writeCall(nc, pingCall, []byte("{}"))
	if err == nil {
		_, _, err = readReply(nc)
	}
	if err != nil {
		p.Close()
		return 0, err
	}
	rtt := time.Since(began)
	if network, known := bus.RoundTripTime(nc); known {
		rtt = min(rtt, network) // the kernel's figure is an average, which is slow to fall
	}
	return rtt, nil
}

// Close closes the connection, if there is one.
func (p *Pinger) Close() {
	if p.nc != nil {
		_ = p.nc.Close()
		p.nc = nil
	}
}
