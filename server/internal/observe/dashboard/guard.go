package dashboard

import (
	"net/http"
	"strings"
)

// policy lets the page load and ask only what its own node serves. With Trusted Types and no policy for them, the browser refuses to turn any string
// into HTML, so a mistake in a script cannot make markup of a key.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; " +
	"frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// pageHeader is sent by the page's scripts with every request below api/. Another website can send a header of its own only if the server agrees
// beforehand, which this one never does. After a login, the value is the token of the session.
const pageHeader = "X-Ringcache-Page"

// protect tells the browser that other websites may not frame, embed or keep hold of a reply.
func protect(h http.Header) {
	h.Set("Content-Security-Policy", policy)
	h.Set("X-Frame-Options", "DENY")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
}

// sameOrigin reports whether a request comes from the page itself. Another port of the same host is another origin. Browsers leave out Origin from a GET
// of the same origin, and Sec-Fetch-Site from requests to plain HTTP on other machines, so pageHeader is the only sign that is always there.
func sameOrigin(r *http.Request) bool {
	site, origin := r.Header.Get("Sec-Fetch-Site"), r.Header.Get("Origin")
	return r.Header.Get(pageHeader) != "" &&
		(site == "" || site == "same-origin") &&
		(origin == "" || strings.EqualFold(origin, "http://"+r.Host) || strings.EqualFold(origin, "https://"+r.Host))
}

// fromPage serves an endpoint to the page's own scripts only.
func fromPage(next endpoint) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !sameOrigin(r) {
			reply(w, nil, refuse(http.StatusForbidden, "only the node's own page may ask this; a proxy must pass on the Host header unchanged"))
			return
		}
		body, err := next(w, r)
		reply(w, body, err)
	})
}
