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

// defaultUser is meant where a request names no user.
const defaultUser = "default"

// credentials are the user and the password of a request, if it has any.
func credentials(r *http.Request) (user, password string, given bool) {
	if user, password, ok := r.BasicAuth(); ok {
		return cmp.Or(user, defaultUser), password, true
	}
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	return defaultUser, token, strings.EqualFold(scheme, "Bearer")
}

// Hosts are the names by which browsers may reach a node, beside localhost and IP addresses.
//
// A website can point its own name at the node's address. The browser then lets its scripts read what the node answers.
// This is called DNS rebinding. Such a request has the website's name as its Host.
type Hosts []string

// ParseHosts reads a list of names with commas or blanks between them. A port after a name is ignored.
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

// hostName is a host without its port, brackets and last dot, in lower case.
func hostName(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
}

// fromBrowser reports whether a browser has sent a request. Prometheus and curl send none of these signs, so they may use any host name.
// The User-Agent is not enough, because a script can change it. A script can also change Accept-Language, but cannot remove it.
func fromBrowser(r *http.Request) bool {
	for _, name := range []string{"Accept-Language", "Origin", "Referer", "Sec-Fetch-Mode"} {
		if _, sent := r.Header[name]; sent {
			return true
		}
	}
	return strings.HasPrefix(r.UserAgent(), "Mozilla/")
}
