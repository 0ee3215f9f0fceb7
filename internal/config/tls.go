package config

import (
	"cmp"
	"time"

	"github.com/ringcache/ringcache/internal/tlsconf"
)

// Values of tls-cluster.
const (
	BusTLSNo       = "no"
	BusTLSOptional = "optional"
	BusTLSYes      = "yes"
)

// defaultSessionTimeout is what a tls-session-cache-timeout of 0 means.
const defaultSessionTimeout = 5 * time.Minute

// TLS holds the TLS settings. It is comparable.
type TLS struct {
	TLSPort                int      `name:"tls-port" group:"tls" default:"0" range:"0 55535" help:"Client port for TLS, with its own shard port 5500 higher. Add --port 0 to accept only TLS. 0 disables it."`
	AnnounceTLSPort        int      `name:"cluster-announce-tls-port" group:"tls" default:"0" range:"0 55535" help:"TLS port to advertise, for use behind NAT. 0 means --tls-port."`
	TLSCertFile            string   `name:"tls-cert-file" group:"tls" default:"" placeholder:"FILE" help:"The node's certificate, followed by any intermediates, in PEM format. All TLS files are reloaded every 10 seconds."`
	TLSKeyFile             string   `name:"tls-key-file" group:"tls" default:"" placeholder:"FILE" help:"Private key of --tls-cert-file, in PEM format."`
	TLSKeyFilePass         string   `name:"tls-key-file-pass" group:"tls" default:"" conf:"secret" placeholder:"PASSPHRASE" help:"Passphrase of --tls-key-file, if that is encrypted."`
	TLSCACertFile          string   `name:"tls-ca-cert-file" group:"tls" default:"" placeholder:"FILE" help:"CA certificates that verify clients and other nodes, in PEM format."`
	TLSCACertDir           string   `name:"tls-ca-cert-dir" group:"tls" default:"" placeholder:"DIR" help:"Directory of CA certificates, prepared with openssl rehash."`
	TLSAuthClients         string   `name:"tls-auth-clients" group:"tls" default:"yes" enum:"no,yes,optional" help:"Whether clients must present a certificate: yes, no, or optional, which verifies one if it is presented."`
	TLSAuthClientsUser     string   `name:"tls-auth-clients-user" group:"tls" default:"off" enum:"CN,off" help:"With CN, log a client in as the user named by its certificate's common name."`
	TLSCluster             string   `name:"tls-cluster" group:"tls" default:"no" enum:"no,optional,yes" help:"Encrypt the cluster bus: no, optional (prefer TLS, but accept plain connections) or yes. In a running cluster, set optional on all nodes first."`
	TLSReplication         YesNo    `name:"tls-replication" group:"tls" default:"no" placeholder:"yes|no" help:"With yes, the same as --tls-cluster yes, because replication uses the cluster bus."`
	HTTPTLS                YesNo    `name:"http-tls" group:"tls" default:"no" placeholder:"yes|no" help:"Serve HTTPS on --http-port, with --tls-cert-file. --tls-auth-clients applies to all but the health checks."`
	TLSClientCertFile      string   `name:"tls-client-cert-file" group:"tls" default:"" placeholder:"FILE" help:"Certificate for connecting to other nodes. Default: --tls-cert-file."`
	TLSClientKeyFile       string   `name:"tls-client-key-file" group:"tls" default:"" placeholder:"FILE" help:"Private key of --tls-client-cert-file."`
	TLSClientKeyFilePass   string   `name:"tls-client-key-file-pass" group:"tls" default:"" conf:"secret" placeholder:"PASSPHRASE" help:"Passphrase of --tls-client-key-file, if that is encrypted."`
	TLSProtocols           string   `name:"tls-protocols" group:"tls" default:"" conf:"words" placeholder:"'VERSION ...'" help:"Allowed versions: TLSv1.2, TLSv1.3 or, by default, both."`
	TLSCiphers             string   `name:"tls-ciphers" group:"tls" default:"" placeholder:"LIST" help:"OpenSSL cipher list that restricts TLS 1.2. Only ECDHE with AES-GCM or ChaCha20 is ever offered."`
	TLSSessionCaching      YesNo    `name:"tls-session-caching" group:"tls" default:"yes" placeholder:"yes|no" help:"Let clients resume TLS sessions with tickets."`
	TLSSessionCacheTimeout Duration `name:"tls-session-cache-timeout" group:"tls" default:"300" range:"0 2147483647" unit:"s" help:"Seconds until a session ticket expires. 0 means the default."`
}

// BusTLS returns the effective value of tls-cluster.
func (t *TLS) BusTLS() string {
	if t.TLSReplication == Yes {
		return BusTLSYes
	}
	return t.TLSCluster
}

// RequiresClientCert reports whether every TLS client must present a certificate.
func (t *TLS) RequiresClientCert() bool { return t.TLSAuthClients == "yes" }

// LoginByCertificate reports whether a client certificate's common name selects the user.
func (t *TLS) LoginByCertificate() bool { return t.TLSAuthClientsUser == "CN" }

// TLSOptions returns the options of the node's tlsconf.Source. As in Redis, no file is read while nothing uses TLS, so
// the files can be set one at a time.
func (t *TLS) TLSOptions() tlsconf.Options {
	o := tlsconf.Options{
		Pair:       tlsconf.KeyPair{CertFile: t.TLSCertFile, KeyFile: t.TLSKeyFile, Passphrase: t.TLSKeyFilePass},
		ClientPair: tlsconf.KeyPair{CertFile: t.TLSClientCertFile, KeyFile: t.TLSClientKeyFile, Passphrase: t.TLSClientKeyFilePass},
		CAFile:     t.TLSCACertFile, CADir: t.TLSCACertDir, AuthClients: t.TLSAuthClients, Protocols: t.TLSProtocols, Ciphers: t.TLSCiphers,
		Serve: t.TLSPort != 0 || t.HTTPTLS == Yes, Bus: t.BusTLS() != BusTLSNo,
	}
	if !o.Serve && !o.Bus {
		return tlsconf.Options{}
	}
	if t.TLSSessionCaching == Yes {
		o.SessionTimeout = cmp.Or(t.TLSSessionCacheTimeout.Std(), defaultSessionTimeout)
	}
	return o
}
