package testenv

import (
	"math/rand/v2"
	"net"
	"strconv"
	"testing"
)

// A node has three ports: its client port, the shard port 5500 above and the bus port 10000 above. They are below those that systems give to outgoing connections
// (from 32768 on Linux, from 49152 elsewhere): a node that is restarted must find its ports free, however many connections were made meanwhile. Client ports are
// from a range of 4500, so that none is another node's shard port or bus port.
const (
	lowestPort = 12_000
	ports      = 4500
	shard, bus = 5500, 10_000 // above the client port
	portTries  = 500          // random ports to look at
)

// FreePort finds a port whose shard port and bus port, TCP and UDP, are free as well. Until the test ends, no process gives it to another
// test, even while its node is down. The UDP port with the number of the shard port, which nobody uses, is held as the sign of that.
func FreePort(t testing.TB) int {
	t.Helper()
	for range portTries {
		port := lowestPort + rand.IntN(ports)
		sign, err := net.ListenPacket("udp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port+shard)))
		if err != nil {
			continue
		}
		if isFree("tcp", port) && isFree("tcp", port+shard) && isFree("tcp", port+bus) && isFree("udp", port+bus) {
			t.Cleanup(func() { sign.Close() })
			return port
		}
		sign.Close()
	}
	t.Fatal("no free ports")
	return 0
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
