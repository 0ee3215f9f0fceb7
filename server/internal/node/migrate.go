package node

import (
	"crypto/tls"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/dispatch/migrate"
)

func (s *Server) newMigrations() *migrate.Runner {
	return migrate.NewRunner(migrate.Options{
		TLS:      s.migrationTLS,
		IsMember: func(id string) bool { return s.opt.Cluster.Map().IndexOf(ring.NodeID(id)) != ring.None },
	})
}

// migrationTLS makes MIGRATE use TLS if tls-cluster is yes, as in Redis.
func (s *Server) migrationTLS(host string) *tls.Config {
	if set := s.opt.Config.Get("tls-cluster"); s.opt.Certificates == nil || len(set) == 0 || set[0][1] != "yes" {
		return nil
	}
	conf := s.opt.Certificates.BusClient().Clone()
	conf.ServerName = host
	if conf.VerifyConnection == nil { // without a CA the bus relies on its secret, but a target needs the system's CAs
		conf.InsecureSkipVerify = false
	}
	return conf
}
