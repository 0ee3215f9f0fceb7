package tlsconf

import (
	"crypto/tls"
	"errors"
	"time"
)

// configs is an immutable snapshot of a Source.
type configs struct {
	options  Options
	material *material
	expiries *expiries

	clients, http, outgoing *tls.Config
	bus                     *Bus
}

func newConfigs(o Options, m *material, now func() time.Time) (*configs, error) {
	switch {
	case o.Serve && m.server == nil:
		return nil, errors.New("TLS needs a certificate: set tls-cert-file and tls-key-file (cachectl cert creates them)")
	case o.Serve && o.AuthClients != AuthNo && len(m.cas) == 0:
		return nil, errors.New("no CA to verify client certificates: set tls-ca-cert-file, or tls-auth-clients no")
	}
	base, err := baseConfig(o.Protocols, o.Ciphers)
	if err != nil {
		return nil, err
	}
	c := &configs{options: o, material: m, expiries: newExpiries(m, now())}
	c.clients, c.http = c.forClients(base, now), c.forClients(base, now)
	if c.http.ClientAuth == tls.RequireAndVerifyClientCert {
		c.http.ClientAuth = tls.VerifyClientCertIfGiven
	}
	if c.bus, err = newBus(base, m, o.Bus); err != nil {
		return nil, err
	}
	c.outgoing = c.bus.Client
	return c, nil
}

func (c *configs) forClients(base *tls.Config, now func() time.Time) *tls.Config {
	conf := base.Clone()
	if c.material.server != nil {
		conf.Certificates = []tls.Certificate{*c.material.server}
	}
	conf.ClientCAs = poolOf(c.material.cas) // never nil, which would trust the system's CAs
	conf.VerifyConnection = c.expiries.recordClient
	switch c.options.AuthClients {
	case AuthNo:
	case AuthOptional:
		conf.ClientAuth = tls.VerifyClientCertIfGiven
	default:
		conf.ClientAuth = tls.RequireAndVerifyClientCert
	}
	limitSessions(conf, c.options.SessionTimeout, now)
	return conf
}

// limitSessions makes conf's session tickets expire after timeout, instead of crypto/tls's seven days.
func limitSessions(conf *tls.Config, timeout time.Duration, now func() time.Time) {
	conf.SessionTicketsDisabled = timeout == 0
	conf.WrapSession = func(cs tls.ConnectionState, s *tls.SessionState) ([]byte, error) {
		issued, err := now().UTC().MarshalBinary()
		if err != nil {
			return nil, err
		}
		s.Extra = [][]byte{issued}
		return conf.EncryptTicket(cs, s)
	}
	conf.UnwrapSession = func(ticket []byte, cs tls.ConnectionState) (*tls.SessionState, error) {
		s, err := conf.DecryptTicket(ticket, cs)
		var issued time.Time
		if s == nil || len(s.Extra) != 1 || issued.UnmarshalBinary(s.Extra[0]) != nil || now().Sub(issued) > timeout {
			return nil, err // a full handshake follows
		}
		return s, nil
	}
}

// always presents cert even if the server asks for another CA, so that the error names the real problem.
func always(cert *tls.Certificate) func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
	return func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil }
}

// ClientOptions mirror the TLS flags of redis-cli.
type ClientOptions struct {
	CAFile, CADir     string // default: the system's CAs
	CertFile, KeyFile string
	ServerName        string // may be the common name of a certificate without hosts; default: the dialed host
	Insecure          bool   // do not verify the server
}

// Client returns the configuration for a tool that connects to nodes.
func Client(o ClientOptions) (*tls.Config, error) {
	conf := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: o.ServerName}
	conf.InsecureSkipVerify = o.Insecure
	m, err := readMaterial(&Options{CAFile: o.CAFile, CADir: o.CADir, ClientPair: KeyPair{CertFile: o.CertFile, KeyFile: o.KeyFile}}, time.Now())
	if err != nil {
		return nil, err
	}
	if len(m.cas) > 0 {
		conf.RootCAs = poolOf(m.cas)
	}
	if o.ServerName != "" && !o.Insecure {
		acceptCommonName(conf)
	}
	if m.client != nil {
		conf.GetClientCertificate = always(m.client)
	}
	return conf, nil
}
