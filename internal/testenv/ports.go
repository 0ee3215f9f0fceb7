package testenv

import (
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

// A node has three ports: its client port, the shard port 5500 above, and the bus port 10000 above. All are below the
// ephemeral range (from 32768 on Linux), so a restarted node finds its ports free. Client ports span less than 4500, so
// none is another node's shard or bus port. The 1000 ports above them are left to bench, whose tests run at the same time.
const (
	lowestPort = 12_000
	ports      = 3500
	shard, bus = 5500, 10_000 // above the client port
	portTries  = 500          // random ports to look at
)

// FreePort returns a client port whose shard port and bus port are free as well. Until the test ends, no process gives
// it to another test, even while its node is down.
func FreePort(t testing.TB) int {
	t.Helper()
	return FreePorts(t, 1)
}

// FreePorts is [FreePort] for n consecutive ports, and returns the first.
func FreePorts(t testing.TB, n int) int {
	t.Helper()
	for range portTries {
		first, got := lowestPort+rand.IntN(ports-n+1), 0
		for got < n && reserve(t, first+got) {
			got++
		}
		if got == n {
			return first
		}
	}
	t.Fatal("no free ports")
	return 0
}

// reserve claims a port until the test ends. The claim is a UDP socket on the shard port, which nodes use for TCP only.
func reserve(t testing.TB, port int) bool {
	claim, err := net.ListenPacket("udp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port+shard)))
	if err != nil {
		return false
	}
	t.Cleanup(func() { claim.Close() })
	return isFree("tcp", port) && isFree("tcp", port+shard) && isFree("tcp", port+bus) && isFree("udp", port+bus)
}

func isFree(network string, port int) bool {
	addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	if network == "udp" {
		c, err := net.ListenPacket(network, addr)
		if err == nil {
			c.Close()
		}
		return err == nil
	}
	l, err := net.Listen(network, addr)
	if err == nil {
		l.Close()
	}
	return err == nil
}
