package admin

import (
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// TLSPorts are the ports at which a node accepts TLS clients; 0 means none.
type TLSPorts struct {
	Port, ShardPort int
	Only            bool // the plain ports are closed
}

// callerTopology returns the topology with the ports that suit the caller's connection. A node that has only the other
// kind of port is listed with that, so that the client gets an error which explains the problem.
func callerTopology(c *command.Ctx) *Topology {
	t := nodeOf(c).Topology()
	overTLS := c.Conn != nil && c.Conn.Info().TLS
	for i := range t.Nodes {
		if n := &t.Nodes[i]; n.TLS.Port != 0 && (overTLS || n.TLS.Only) {
			n.Port, n.ShardPort = n.TLS.Port, n.TLS.ShardPort
		}
	}
	return t
}

// infoListeners writes the listeners, numbered as in Redis, and the certificates, named as in Valkey.
func infoListeners(w *infoWriter, c *command.Ctx, s *stats.Snapshot) {
	for _, bind := range nodeOf(c).ConfigGet([]string{"bind"}) {
		at := ",bind=" + strings.Join(strings.Fields(bind[1]), ",bind=") + ",port="
		if s.TCPPort != 0 || s.TLS.Port == 0 {
			w.str("listener0", "name=tcp"+at+strconv.Itoa(s.TCPPort))
		}
		if s.TLS.Port != 0 {
			w.str("listener2", "name=tls"+at+strconv.Itoa(s.TLS.Port))
		}
	}
	for _, cert := range s.TLS.Certificates {
		w.str("tls_"+cert.Role+"_cert_serial", cert.Serial)
		w.int("tls_"+cert.Role+"_cert_expires_in_seconds", max(0, cert.NotAfter.Unix()-c.Now/1000))
	}
	if len(s.TLS.Certificates) > 0 {
		w.flag("tls_reload_failing", s.TLS.ReloadError != "")
	}
}
