package httpd

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Identity is what a login has proved.
type Identity struct {
	User          string
	PasswordHash  string // empty if the user needed no password
	ByCertificate bool   // the client's certificate names the user
}

// DefaultUser is the user of requests that name none.
const DefaultUser = "default"

// Anonymous returns the identity of a request without credentials.
func Anonymous() Identity { return Identity{User: DefaultUser} }

type certificateUserKey struct{}

// WithCertificateUser returns a copy of r that carries the user name from its verified client certificate.
func WithCertificateUser(r *http.Request, name string) *http.Request {
	return r.WithContext(context.WithValue(r.Context(), certificateUserKey{}, name))
}

// ConnIdentity returns the identity of a request without a password. As on the client port, that is the enabled user
// that its certificate names, or else the default user. Nothing is cached, so a revocation affects open connections.
//
// Browsers also present a certificate in requests that other sites cause, so it says nothing about the origin.
func ConnIdentity(access Access, r *http.Request) Identity {
	name, _ := r.Context().Value(certificateUserKey{}).(string)
	if id := (Identity{User: name, ByCertificate: true}); name != "" && access.Valid(id) {
		return id
	}
	return Anonymous()
}

// Access applies the ACL users to HTTP requests. Refusals go to the ACL log, under the client's address addr.
type Access interface {
	// Known is false until the node has the cluster's users. Meanwhile the other methods refuse everything, or go by
	// the settings of a node that has not found its cluster.
	Known() bool
	// HasUsers reports whether access is defined by ACL, and not just by requirepass.
	HasUsers() bool
	// Login checks credentials as AUTH does.
	Login(user, password, addr string) (Identity, bool)
	// Valid reports whether the credentials behind an identity would still be accepted.
	Valid(id Identity) bool
	// Authorize returns an error unless user may run the command.
	Authorize(user, addr string, args ...string) error
	// OpenTo reports whether a client without credentials may run the command.
	OpenTo(args ...string) bool
}

// ErrUsersUnknown is the response while [Access.Known] is false.
var ErrUsersUnknown = errors.New("this node does not have the cluster's users yet: try again when it has joined")

// credentials extracts basic or bearer credentials from r.
func credentials(r *http.Request) (user, password string, given bool) {
	if user, password, ok := r.BasicAuth(); ok {
		return cmp.Or(user, DefaultUser), password, true
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return DefaultUser, token, strings.EqualFold(scheme, "Bearer")
}

// Hosts lists the names that browsers may use for a node, in addition to localhost and IP addresses. It prevents DNS
// rebinding, where a website points its own name at the node so that its scripts can read the responses.
type Hosts []string

// ParseHosts parses a list of names separated by commas or spaces. Ports are ignored.
func ParseHosts(list string) (hosts Hosts) {
	for name := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		hosts = append(hosts, hostName(name))
	}
	return hosts
}

// Allow reports whether a browser may use the Host of a request.
func (h Hosts) Allow(host string) bool {
	name := hostName(host)
	_, err := netip.ParseAddr(name)
	return err == nil || name == "localhost" || name != "" && slices.Contains(h, name)
}

// hostName lowercases host and strips its port, brackets and trailing dot.
func hostName(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
}

// fromBrowser reports whether r comes from a browser rather than Prometheus or curl, which may use any host name. A
// script can fake User-Agent, but it cannot remove Accept-Language.
func fromBrowser(r *http.Request) bool {
	for _, name := range []string{"Accept-Language", "Origin", "Referer", "Sec-Fetch-Mode"} {
		if _, sent := r.Header[name]; sent {
			return true
		}
	}
	return strings.HasPrefix(r.UserAgent(), "Mozilla/")
}
