package bus

import (
	"context"
	"net"
	"time"
)

const (
	// keepAlivePeriod is the TCP keepalive interval, which detects dead peers.
	keepAlivePeriod = 5 * time.Second
	// udpBufferBytes sizes the UDP receive buffer for one second of a large cluster's gossip.
	udpBufferBytes = 2 << 20
)

// Network opens the sockets between nodes. Tests in virtual time replace the system's with one in memory.
type Network interface {
	Listen(addr string) (net.Listener, error)
	Dial(ctx context.Context, addr string) (net.Conn, error)
	ListenPacket(addr string) (net.PacketConn, error)
}

// Net returns the network that the node is on.
func (id Identity) Net() Network {
	if id.Network == nil {
		return systemNetwork{}
	}
	return id.Network
}

// Resolve returns every IP address of host:port, each with the port. A name may stand for all nodes of a cluster, and
// dialing the name would reach only the first, which may be the caller itself.
func Resolve(ctx context.Context, addr string) ([]string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	ips, err := net.DefaultResolver.LookupHost(ctx, host)
	addrs := make([]string, len(ips))
	for i, ip := range ips {
		addrs[i] = net.JoinHostPort(ip, port)
	}
	return addrs, err
}

type systemNetwork struct{}

func (systemNetwork) Listen(addr string) (net.Listener, error) {
	lc := net.ListenConfig{KeepAlive: keepAlivePeriod}
	return lc.Listen(context.Background(), "tcp", addr)
}

func (systemNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	d := net.Dialer{KeepAlive: keepAlivePeriod}
	return d.DialContext(ctx, "tcp", addr)
}

func (systemNetwork) ListenPacket(addr string) (net.PacketConn, error) {
	at, err := net.ResolveUDPAddr("udp", addr)
	if err != nil {
		return nil, err
	}
	udp, err := net.ListenUDP("udp", at)
	if err != nil {
		return nil, err
	}
	_ = udp.SetReadBuffer(udpBufferBytes) // the system may allow less
	return udp, nil
}
