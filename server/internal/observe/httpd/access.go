package httpd

import (
	"cmp"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Login checks passwords as AUTH does.
type Login interface {
	PasswordSet() bool
	CheckPassword(user, password string) bool
}

const defaultUser = "default"

// credentials extracts basic or bearer credentials from r.
func credentials(r *http.Request) (user, password string, given bool) {
	if user, password, ok := r.BasicAuth(); ok {
		return cmp.Or(user, defaultUser), password, true
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return defaultUser, token, strings.EqualFold(scheme, "Bearer")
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
