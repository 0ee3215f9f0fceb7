package dashboard

import (
	"net/http"
	"time"

	"github.com/ringcache/ringcache/server/internal/observe/httpd"
)

// caller is the sender of an API request.
type caller struct {
	httpd.Identity
	loggedIn bool // the request has a login session
}

// userEndpoint is an endpoint that needs a user.
type userEndpoint func(w http.ResponseWriter, r *http.Request, c caller) ([]byte, error)

// requireUser rejects a request unless its user may run the commands that it stands for. It comes before the response
// cache, which all users share.
func (h *Handler) requireUser(commands func(*http.Request) [][]string, next userEndpoint) endpoint {
	return func(w http.ResponseWriter, r *http.Request) ([]byte, error) {
		access := h.opt.Access
		if !access.Known() {
			return nil, httpd.ErrUsersUnknown
		}
		if (r.Method == http.MethodPost || r.PathValue("name") == "key") && !h.opt.AwaitUsers(r.Context()) {
			return nil, httpErrorf(http.StatusServiceUnavailable, "this node has no lease, so its users may be outdated: use another node, or restore the quorum")
		}
		var c caller
		if c.Identity, c.loggedIn = h.sessions.use(h.secretsOf(r), time.Now()); !c.loggedIn {
			c.Identity = httpd.ConnIdentity(access, r)
		}
		if !access.Valid(c.Identity) {
			return nil, httpErrorf(http.StatusUnauthorized, "log in first")
		}
		for _, args := range commands(r) {
			if err := access.Authorize(c.User, r.RemoteAddr, args...); err != nil {
				return nil, httpErrorf(http.StatusForbidden, "%v", err)
			}
		}
		return next(w, r, c)
	}
}

// viewCommands returns the commands that a GET request stands for.
func viewCommands(r *http.Request) [][]string {
	view := []string{"cluster", "view", viewOf(r.PathValue("name"))}
	switch r.PathValue("name") {
	case "status":
		return [][]string{{"cluster", "status"}}
	case "key": // CLUSTER VIEW key itself needs the right to read all keys
		return [][]string{{"cluster", "view", "slots"}, {"get", r.URL.Query().Get("key")}}
	case "slowlog":
		return [][]string{view, {"slowlog", "get"}}
	case "clients":
		return [][]string{view, {"client", "list"}}
	}
	return [][]string{view}
}

// actionSubcommands maps each action to its subcommand of CLUSTER. Other actions are refused.
var actionSubcommands = map[string]string{
	"plan": "rebalance", "rebalance": "rebalance", "cancel": "rebalance", "bigkeys": "view",
	"remove": "forget", "failover": "handover", "drain": "drain", "undrain": "undrain",
}

// actionCommands returns the commands that a POST request stands for.
func actionCommands(r *http.Request) [][]string {
	if sub, ok := actionSubcommands[r.PathValue("name")]; ok {
		return [][]string{{"cluster", sub, r.PathValue("name")}}
	}
	return nil
}
