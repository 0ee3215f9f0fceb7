package client

import (
	"cmp"
	"crypto/tls"
	"errors"
	"net"
	"net/url"
	"strconv"
	"strings"
)

const (
	maxURL  = 16 << 10 // bytes
	urlPort = "6379"   // the default of the redis and rediss schemes
)

// errURL does not quote the URL, which may contain a password.
var errURL = errors.New("invalid URL: use redis[s]://[USER[:PASSWORD]@]HOST[:PORT][/DB], " +
	"and percent-encode special characters in the user and password")

// URL is a parsed redis:// or rediss:// URL.
type URL struct {
	Addr           string // host:port
	User, Password string
	DB             int
	TLS            bool // the scheme is rediss
}

// ParseURL parses redis[s]://[USER[:PASSWORD]@]HOST[:PORT][/DB]. The default port is 6379, as in other Redis clients.
// Errors never contain any part of text.
func ParseURL(text string) (URL, error) {
	if len(text) > maxURL || strings.ContainsAny(text, "?#") {
		return URL{}, errURL
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "redis" && u.Scheme != "rediss" {
		return URL{}, errURL
	}
	addr := net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), urlPort))
	host, portText, _ := net.SplitHostPort(addr) // both are empty on error
	port, portErr := strconv.ParseUint(portText, 10, 16)
	db, dbErr := strconv.ParseUint(cmp.Or(strings.TrimPrefix(u.Path, "/"), "0"), 10, 31)
	if host == "" || host == "unix" || port == 0 || portErr != nil || dbErr != nil {
		return URL{}, errURL
	}
	password, _ := u.User.Password()
	return URL{Addr: addr, User: u.User.Username(), Password: password, DB: int(db), TLS: u.Scheme == "rediss"}, nil
}

func isURL(addr string) bool { return strings.Contains(addr, "://") }

// tlsConfig returns given, or the default configuration if the URL requires TLS. A URL never turns TLS off.
func (u URL) tlsConfig(given *tls.Config) *tls.Config {
	if given == nil && u.TLS {
		return &tls.Config{MinVersion: tls.VersionTLS12}
	}
	return given
}

// applyURLs fills the unset options from the URLs among addresses, and returns the addresses without URLs.
func (o *CacheOptions) applyURLs(addresses []string) (bare []string, err error) {
	var first *URL
	for _, addr := range addresses {
		if !isURL(addr) {
			bare = append(bare, addr)
			continue
		}
		u, err := ParseURL(addr)
		if err != nil {
			return nil, err
		}
		bare, u.Addr = append(bare, u.Addr), ""
		if first = cmp.Or(first, &u); u != *first {
			return nil, errors.New("all URLs must have the same scheme, user, password and database")
		}
		o.User, o.Password, o.DB = cmp.Or(o.User, u.User), cmp.Or(o.Password, u.Password), cmp.Or(o.DB, u.DB)
		o.TLSConfig = u.tlsConfig(o.TLSConfig)
	}
	return bare, nil
}
