package dashboard

import (
	"net"
	"net/http"
	"slices"
	"strings"
)

// contentSecurityPolicy restricts the dashboard to its own origin. Requiring Trusted Types without allowing a policy
// stops the browser from parsing any string as HTML, so a script bug cannot turn a key into markup.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; " +
	"frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// csrfHeader is sent with every API request. Another site could set it only after a CORS preflight, which this server
// never approves. After login, its value is the session token. A login by certificate has no token, and relies on the
// preflight.
const csrfHeader = "X-Ringcache-Page"

// setSecurityHeaders forbids other sites to frame or embed the response, or to keep a handle to its window.
func setSecurityHeaders(h http.Header) {
	h.Set("Content-Security-Policy", contentSecurityPolicy)
	h.Set("X-Frame-Options", "DENY")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
}

// sameOrigin reports whether r comes from the dashboard's own origin, port included. Browsers omit Origin from
// same-origin GETs, and Sec-Fetch-Site from remote plain HTTP, so only csrfHeader is always present.
func sameOrigin(r *http.Request) bool {
	site, origin := r.Header.Get("Sec-Fetch-Site"), r.Header.Get("Origin")
	return r.Header.Get(csrfHeader) != "" &&
		(site == "" || site == "same-origin") &&
		(origin == "" || strings.EqualFold(origin, "http://"+r.Host) || strings.EqualFold(origin, "https://"+r.Host))
}

func requireSameOrigin(next endpoint) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !sameOrigin(r) {
			reply(w, nil, httpErrorf(http.StatusForbidden, "cross-origin request refused: send the %s header; a proxy must forward the Host header unchanged", csrfHeader))
			return
		}
		body, err := next(w, r)
		reply(w, body, err)
	})
}

// mayReadValues reports whether the sender of r, which has passed requireUser, could also read values with GET. A
// password or a user's certificate suffices. Without one, the client port must listen at the address that r arrived
// at: --http-bind may expose the dashboard to a network that cannot reach the keys.
func (h *Handler) mayReadValues(r *http.Request, c caller) bool {
	if c.PasswordHash != "" || c.ByCertificate {
		return true
	}
	local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return ok && h.opt.ClientAddrs != nil && slices.ContainsFunc(h.opt.ClientAddrs(r), func(addr string) bool {
		host, _, err := net.SplitHostPort(addr)
		ip := net.ParseIP(host)
		wildcard := host == "" || ip.IsUnspecified() && (ip.To4() == nil) == (local.IP.To4() == nil)
		return err == nil && (wildcard || ip.Equal(local.IP) || host == "localhost" && local.IP.IsLoopback())
	})
}
