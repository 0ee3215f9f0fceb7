package ports

import (
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
)

// A node has three ports: its client port, the shard port 5500 above, and the bus port 10000 above. All are below the
// ephemeral range (from 32768 on Linux), so a restarted node finds its ports free. Client ports span less than 4500, so
// none is another node's shard or bus port. The 1000 ports above them are left to bench, whose tests run at the same
// time.
const (
	lowestPort = 12_000
	ports      = 3500
	shard, bus = 5500, 10_000 // offsets from the client port
	portTries  = 500          // random ports to try
)

// Reserve finds n consecutive client ports on host whose shard ports and bus ports are free as well, and returns the
// first. Until release is called, Reserve does not return them again in any process, even while nothing listens there.
func Reserve(host string, n int) (first int, release func(), err error) {
	var claims []io.Closer
	release = func() {
		for _, claim := range claims {
			claim.Close()
		}
		claims = nil
	}
	for range portTries {
		first = lowestPort + rand.IntN(ports-n+1)
		for port := first; ; port++ {
			if port == first+n {
				return first, release, nil
			}
			// The claim is a UDP socket on the shard port, which nodes use for TCP only.
			claim, err := net.ListenPacket("udp", hostPort(host, port+shard))
			if err != nil {
				break
			}
			claims = append(claims, claim)
			if !isFree(host, port) {
				break
			}
		}
		release()
	}
	return 0, nil, errors.New("no free ports at " + hostPort(host, lowestPort) + " and above")
}

// isFree reports whether a node with this client port could open all its ports now.
func isFree(host string, port int) bool {
	for _, offset := range []int{0, shard, bus} {
		if Probe(hostPort(host, port+offset)) != nil {
			return false
		}
	}
	c, err := net.ListenPacket("udp", hostPort(host, port+bus))
	return err == nil && c.Close() == nil
}

func hostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
