package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/tlsconf"
)

const passFlag = "pass"

// tlsFlags have the names of redis-cli's.
type tlsFlags struct {
	TLS      bool   `env:"RINGCACHE_TLS" help:"Connect with TLS. A rediss:// URL and each of the next five flags imply it."`
	CACert   string `name:"cacert" env:"RINGCACHE_CACERT" placeholder:"FILE" predictor:"file" help:"CA certificates to trust. Default: those of the system."`
	Cert     string `env:"RINGCACHE_CERT" placeholder:"FILE" predictor:"file" help:"Client certificate."`
	KeyFile  string `name:"key" env:"RINGCACHE_KEY" placeholder:"FILE" predictor:"file" help:"Private key of the client certificate."`
	SNI      string `env:"RINGCACHE_SNI" placeholder:"NAME" help:"Name to expect in the nodes' certificates. Default: the host."`
	Insecure bool   `help:"Do not verify the node's certificate. An impostor could then read the password."`
}

// typed reports whether a flag is on the command line, and not only in the environment. c may be nil.
func typed(c *kong.Context, flag string) bool {
	return c != nil && slices.ContainsFunc(c.Path, func(p *kong.Path) bool { return p.Flag != nil && p.Flag.Name == flag })
}

// target returns the node to connect to. Its errors are usage errors.
func (g *grammar) target(stderr io.Writer) (u client.URL, err error) {
	if (g.Cert == "") != (g.KeyFile == "") {
		return u, errors.New("--cert and --key must be given together")
	}
	secure := g.tlsFlags != tlsFlags{}
	if strings.Contains(g.Addr, "://") {
		u, err = client.ParseURL(config.CutLineEnd(g.Addr))
	} else {
		u.Addr, err = address(g.Addr, secure, stderr)
	}
	if u.DB != 0 {
		return u, errors.New("the URL must not select a database: remove its path")
	}
	u.TLS = u.TLS || secure && !strings.HasPrefix(u.Addr, "unix:")
	return u, err
}

// login reads the credentials for u. Flags take precedence over the URL, and the URL over variables.
func (g *grammar) login(u client.URL, line *kong.Context) (o client.Options, err error) {
	o = client.Options{User: u.User, Password: u.Password, MaxReply: maxReply}
	if o.User == "" || typed(line, "user") {
		o.User = config.CutLineEnd(g.User)
	}
	if pass, file := typed(line, passFlag), typed(line, passFlag+"-file"); o.Password == "" || pass || file {
		o.Password, err = g.password(file && !pass)
	}
	if err == nil && u.TLS {
		o.TLSConfig, err = tlsconf.Client(tlsconf.ClientOptions{
			CAFile: config.CutLineEnd(g.CACert), CertFile: config.CutLineEnd(g.Cert), KeyFile: config.CutLineEnd(g.KeyFile),
			ServerName: config.CutLineEnd(g.SNI), Insecure: g.Insecure,
		})
	}
	return o, err
}

// password returns --pass or the content of --pass-file. If both are set, fromFile selects the file.
func (g *grammar) password(fromFile bool) (string, error) {
	if g.Pass != "" && !fromFile || g.PassFile == "" {
		return config.CutLineEnd(g.Pass), nil
	}
	text, err := config.ReadSecret(config.CutLineEnd(g.PassFile))
	if err != nil {
		return "", fmt.Errorf("--pass-file: %w", err)
	}
	return text, nil
}

// dialAddr returns the address for connecting to another member. With TLS and without --sni, it prefers the announced
// host name, because certificates rarely list IP addresses.
func (e *env) dialAddr(n *client.NodeStatus) string {
	if e.login.TLSConfig == nil {
		return n.Addr
	}
	host, port := splitAddress(cmp.Or(n.TLSAddr, n.Addr))
	if e.login.TLSConfig.ServerName == "" {
		host = cmp.Or(n.Hostname, host)
	}
	return net.JoinHostPort(host, port)
}
