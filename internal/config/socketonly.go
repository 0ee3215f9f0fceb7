package config

import (
	"errors"
	"fmt"
	"net"
)

// freePortTries bounds the search for a port that is free for both TCP and UDP.
const freePortTries = 20

// resolveSocketOnly handles port 0 without tls-port, where only the Unix socket's permissions grant access. The node
// still needs a bus, which must not bypass them, so it gets a free loopback port and a random secret.
func (c *Config) resolveSocketOnly() error {
	switch {
	case c.Port != 0 || c.TLSPort != 0:
		return nil
	case c.UnixSocket == "":
		return errors.New("--port 0 needs --unixsocket or --tls-port, because it disables plain TCP for clients")
	case len(c.Join) > 0:
		return errors.New("--port 0 is for a single node: a node that joins a cluster needs a port or --tls-port")
	}
	busPort, err := freeLoopbackPort()
	if err != nil {
		return fmt.Errorf("--port 0: cannot choose a cluster bus port: %w", err)
	}
	c.Bind, c.AnnounceIP, c.AnnouncePort, c.ShardPort = Addrs{"127.0.0.1"}, "", busPort-BusPortOffset, shardPortNone
	c.useRandomSecret()
	return nil
}

// freeLoopbackPort finds a port above BusPortOffset that is free for TCP and UDP.
func freeLoopbackPort() (int, error) {
	for range freePortTries {
		tcp, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			return 0, err
		}
		addr, _ := tcp.Addr().(*net.TCPAddr)
		udp, err := net.ListenPacket("udp", addr.String())
		if err == nil {
			err = udp.Close()
		}
		if errors.Join(err, tcp.Close()) == nil && addr.Port > BusPortOffset {
			return addr.Port, nil
		}
	}
	return 0, errors.New("no free port found")
}
