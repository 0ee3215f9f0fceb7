// Package endpoint connects to the server that an import reads from: a standalone Redis or Valkey, or a Redis Cluster.
package endpoint

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"strings"

	"github.com/ringcache/ringcache/client"
)

// AllDatabases is the DB of a URL without a path.
const AllDatabases = -1

// Endpoint is a server's address, and what is needed to log in.
type Endpoint struct {
	Addr           string // host:port
	User, Password string
	TLS            *tls.Config // nil for plain TCP
	DB             int         // the database that the URL names, or AllDatabases; Dial does not select it

	Dialer client.Dialer // nil for the real network
}

// IsURL reports whether text is meant as a URL rather than as a file name.
func IsURL(text string) bool { return strings.Contains(text, "://") }

// Parse parses SCHEME://[USER[:PASSWORD]@]HOST[:PORT][/DB]. The schemes are redis and valkey, and with TLS rediss and
// valkeys. Errors never contain any part of text.
func Parse(text string) (Endpoint, error) {
	if rest, ok := strings.CutPrefix(text, "valkey"); ok {
		text = "redis" + rest
	}
	u, err := client.ParseURL(text)
	if err != nil {
		return Endpoint{}, err
	}
	e := Endpoint{Addr: u.Addr, User: u.User, Password: u.Password, DB: AllDatabases}
	_, location, _ := strings.Cut(text, "://")
	if _, path, _ := strings.Cut(location, "/"); path != "" {
		e.DB = u.DB
	}
	if u.TLS {
		e.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return e, nil
}

// String returns the address, so that printing an Endpoint never reveals its password.
func (e Endpoint) String() string { return e.Addr }

// Dial connects and logs in. The connection uses RESP2 and database 0.
func (e Endpoint) Dial(ctx context.Context) (*client.Conn, error) {
	c, err := client.Dial(ctx, e.Addr, client.Options{User: e.User, Password: e.Password, TLSConfig: e.TLS, Dialer: e.Dialer})
	if err != nil {
		return nil, fmt.Errorf("connect to the source %s: %w", e, err)
	}
	return c, nil
}

// DialSocket connects without logging in, for a caller that speaks the protocol itself. See AuthCommand.
func (e Endpoint) DialSocket(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, client.DefaultDialTimeout)
	defer cancel()
	socket, err := cmp.Or[client.Dialer](e.Dialer, new(net.Dialer)).DialContext(ctx, "tcp", e.Addr)
	if err != nil || e.TLS == nil {
		return socket, err
	}
	config := e.TLS.Clone()
	host, _, _ := net.SplitHostPort(e.Addr) // without a name, the handshake fails
	config.ServerName = cmp.Or(config.ServerName, host)
	secured := tls.Client(socket, config)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = socket.Close()
		return nil, err
	}
	return secured, nil
}

// AuthCommand returns the command that logs in, or nil if none is needed.
func (e Endpoint) AuthCommand() []string {
	switch {
	case cmp.Or(e.User, "default") != "default":
		return []string{"AUTH", e.User, e.Password}
	case e.Password != "":
		return []string{"AUTH", e.Password} // Redis 5 and older have no users
	}
	return nil
}

// Info returns the fields of one section of INFO.
func Info(ctx context.Context, c *client.Conn, section string) (map[string]string, error) {
	reply, err := c.Do(ctx, "INFO", section)
	if err != nil {
		return nil, fmt.Errorf("INFO %s: %w", section, err)
	}
	fields := map[string]string{}
	for line := range strings.Lines(reply.Str) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[name] = value
		}
	}
	return fields, nil
}
