package node

import (
	"net"
	"strconv"

	"github.com/ringcache/ringcache/internal/tlsconf"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Certificates returns [Options.Certificates].
func (s *Server) Certificates() *tlsconf.Source { return s.opt.Certificates }

// ListenTLS is ListenTCP for TLS clients.
func (s *Server) ListenTLS(addr string) (net.Addr, error) {
	return s.group.ListenTLS(addr, s.opt.Certificates.Clients)
}

// ListenShardTLS is ListenShard for TLS clients.
func (s *Server) ListenShardTLS(addr string) (net.Addr, error) {
	return s.group.ListenSecondaryTLS(addr, s.opt.Certificates.Clients)
}

// CloseListeners stops accepting clients at addresses that the Listen methods have returned.
func (s *Server) CloseListeners(addrs []net.Addr) {
	for _, addr := range addrs {
		s.group.CloseListener(addr)
	}
}

// addTLSStats fills in st.TLS, and the ports, which CONFIG SET may have changed.
func (s *Server) addTLSStats(st *stats.Snapshot) {
	certs := s.opt.Certificates
	if certs == nil {
		return
	}
	st.TLS = stats.TLS{Handshakes: stats.Handshakes(s.group.TLSStats())}
	for _, c := range certs.Certificates() {
		st.TLS.Certificates = append(st.TLS.Certificates, stats.Certificate(c))
	}
	if err := certs.Err(); err != nil {
		st.TLS.ReloadError = err.Error()
	}
	st.TCPPort, _ = strconv.Atoi(s.opt.Config.Get("port")[0][1])
	st.TLS.Port, _ = strconv.Atoi(s.opt.Config.Get("tls-port")[0][1])
}
