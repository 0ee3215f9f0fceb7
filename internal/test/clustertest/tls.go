package clustertest

import (
	"bufio"
	"crypto/tls"
	"net"
	"strconv"
)

// portArgs returns the flags that open the node's client port.
func (n *Node) portArgs() []string {
	if n.TLS == nil {
		return []string{"--port", strconv.Itoa(n.Port)}
	}
	return append(n.TLS.Flags(), "--port", "0", "--tls-port", strconv.Itoa(n.Port))
}

// TLSConfig returns the configuration for a client of the node, or nil if the node does not use TLS.
func (n *Node) TLSConfig() *tls.Config {
	if n.TLS == nil {
		return nil
	}
	c := n.TLS.Client()
	c.ServerName = n.host
	return c
}

// secure adds TLS to a new connection if the node needs it. The first write does the handshake.
func (n *Node) secure(nc net.Conn) net.Conn {
	if n.TLS == nil || nc == nil {
		return nc
	}
	return tls.Client(nc, n.TLSConfig())
}

func (n *Node) dialLoad() (*loadConn, error) {
	w, err := dialLoadConn(n.Addr(), loadDialTimeout)
	if err == nil && n.TLS != nil {
		w.nc = n.secure(w.nc)
		w.r = bufio.NewReader(w.nc)
	}
	return w, err
}
