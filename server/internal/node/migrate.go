package node

import "crypto/tls"

// migrationTLS makes MIGRATE use TLS if tls-cluster is yes, as in Redis.
func (s *Server) migrationTLS(host string) *tls.Config {
	if set := s.opt.Config.Get("tls-cluster"); s.opt.Certificates == nil || len(set) == 0 || set[0][1] != "yes" {
		return nil
	}
	conf := s.opt.Certificates.Outgoing().Clone()
	conf.ServerName = host
	if conf.VerifyConnection == nil { // without a CA the bus relies on its secret, but a target needs the system's CAs
		conf.InsecureSkipVerify = false
	}
	return conf
}
