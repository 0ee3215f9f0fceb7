package main

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/tlsconf"
)

// security says how the measured connections are protected. Setup always uses the plain port and the default user.
type security struct {
	tls  bool // also between the nodes of a cluster
	user bool // log in as an unrestricted ACL user
	acl  bool // log in as a user with aclPatterns key patterns, of which only the last matches
}

const (
	tlsPortOffset = highestPort - lowestPort
	aclPatterns   = 10
	// benchUser accepts any password. The servers are temporary, and their default user is open anyway.
	benchUser, benchPassword = "bench", "any"
)

func (o *options) addSecurityFlags(fs *flag.FlagSet) {
	fs.BoolVar(&o.secure.tls, "tls", false, "use TLS with generated certificates, also between nodes; for one subject: SUBJECT@tls")
	fs.BoolVar(&o.secure.user, "user", false, "log in as an unrestricted ACL user; for one subject: SUBJECT@user")
	fs.BoolVar(&o.secure.acl, "acl", false, "log in as a user with ten key patterns; for one subject: SUBJECT@acl")
}

// cutSuffixes removes @tls, @user and @acl from a subject's name, and turns on what they stand for.
func (s *security) cutSuffixes(name string) string {
	for suffix, on := range map[string]*bool{"@tls": &s.tls, "@user": &s.user, "@acl": &s.acl} {
		if before, after, found := strings.Cut(name, suffix); found {
			name, *on = before+after, true
		}
	}
	return name
}

func (s *security) logsIn() bool { return s.user || s.acl }

// loadPort returns the port for measured connections to the server whose plain port is given.
func (s *subject) loadPort(port int) int {
	if s.secure.tls {
		return port + tlsPortOffset
	}
	return port
}

// plainAddr returns the address for setup of the server that has the given address for measured connections.
func (s *subject) plainAddr(measured string) string {
	for _, port := range s.ports {
		if addr(s.loadPort(port)) == measured {
			return addr(port)
		}
	}
	return measured
}

func (s *subject) file(name string) string { return filepath.Join(s.dir, name) }

// serverTLSFlags returns flags that cached, Redis and Valkey all accept.
func (s *subject) serverTLSFlags(port int) []string {
	if !s.secure.tls {
		return nil
	}
	return []string{
		"--tls-port", strconv.Itoa(s.loadPort(port)), "--tls-cert-file", s.file("node.crt"), "--tls-key-file", s.file("node.key"),
		"--tls-ca-cert-file", s.file("ca.crt"), "--tls-auth-clients", "no", "--tls-cluster", "yes", "--tls-replication", "yes",
	}
}

// clientTLSFlags returns flags for redis-cli and redis-benchmark.
func (s *subject) clientTLSFlags() []string {
	if !s.secure.tls {
		return nil
	}
	return []string{"--tls", "--cacert", s.file("ca.crt")}
}

// createUser creates benchUser on every server, as Redis does not replicate users.
func (s *subject) createUser(ctx context.Context) error {
	command := []string{"ACL", "SETUSER", benchUser, "reset", "on", "nopass", "&*", "+@all"}
	matching := "~*"
	if s.secure.acl {
		for i := range aclPatterns - 1 {
			command = append(command, fmt.Sprintf("~other%d:*", i))
		}
		matching = "~?*"
	}
	command = append(command, matching)
	for _, port := range s.ports {
		if _, err := query(ctx, port, command...); err != nil {
			return fmt.Errorf("ACL SETUSER: %w", err)
		}
	}
	return nil
}

func (s *subject) createCertificates() error {
	ca, err := tlsconf.NewCA("bench CA", 0)
	if err != nil {
		return err
	}
	node, err := ca.Issue(tlsconf.Request{Name: "bench node", Hosts: []string{"127.0.0.1"}})
	if err != nil {
		return err
	}
	s.tlsConfig = &tls.Config{RootCAs: ca.Pool(), MinVersion: tls.VersionTLS12}
	return errors.Join(ca.Write(s.file("ca.crt"), s.file("ca.key")), node.Write(s.file("node.crt"), s.file("node.key")))
}
