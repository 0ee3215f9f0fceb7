package dashboard

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/server/internal/observe/httpd"
)

// Maximum lengths of the dashboard's lists.
const (
	shownKeys    = 50
	shownSlow    = 128
	shownClients = 500
	shownLines   = 300
)

// viewTimeout allows for several rounds of RPCs.
const viewTimeout = 4 * rpc.AskTimeout

// spans maps each allowed chart span, in seconds, to its cache TTL.
var spans = map[string]time.Duration{"300": 2 * time.Second, "3600": 10 * time.Second, "21600": 30 * time.Second, "86400": time.Minute}

var levels = []string{"debug", "info", "warn", "error"}

// viewRequest is a view and its query. Browsers choose from a few fixed queries, so that they share cache entries.
type viewRequest struct {
	view  string
	query map[string]any
	ttl   time.Duration
}

// encode returns the query as JSON, and the request's key in the cache.
func (q viewRequest) encode() (query []byte, cacheKey string) {
	query, _ = json.Marshal(q.query) // strings, numbers and booleans always marshal
	return query, q.view + string(query)
}

var bigKeysRequest = viewRequest{"bigkeys", map[string]any{"count": shownKeys}, time.Second / 2}

// viewOf returns the view that an API endpoint shows, and whose permissions it therefore needs.
func viewOf(endpoint string) string {
	if endpoint == "now" || endpoint == "history" {
		return "resources"
	}
	return endpoint
}

// viewRequestFor translates a request for the named API endpoint into a viewRequest.
func (h *Handler) viewRequestFor(name string, r *http.Request, c caller) (viewRequest, error) {
	view, params := viewOf(name), r.URL.Query()
	switch name {
	case "now":
		return viewRequest{view, map[string]any{"span_s": 0}, time.Second}, nil
	case "history":
		span := params.Get("span")
		if spans[span] == 0 {
			return viewRequest{}, httpErrorf(http.StatusBadRequest, "span must be 300, 3600, 21600 or 86400 seconds")
		}
		return viewRequest{view, map[string]any{"span_s": json.Number(span)}, spans[span]}, nil
	case "slots":
		return viewRequest{view, map[string]any{}, time.Second / 2}, nil
	case "slotload":
		return viewRequest{view, map[string]any{}, 4 * time.Second}, nil
	case "hotkeys":
		return viewRequest{view, map[string]any{"count": shownKeys}, 2 * time.Second}, nil
	case "bigkeys":
		return bigKeysRequest, nil
	case "key":
		db, err := strconv.Atoi(cmp.Or(params.Get("db"), "0"))
		if err != nil || !params.Has("key") {
			return viewRequest{}, httpErrorf(http.StatusBadRequest, "key is required, and db must be a number")
		}
		return viewRequest{view, map[string]any{"key": rpc.Escape(params.Get("key")), "db": db, "hide_values": !h.mayReadValues(r, c)}, 0}, nil
	case "events", "commands":
		return viewRequest{view, map[string]any{}, 2 * time.Second}, nil
	case "advice":
		return viewRequest{view, map[string]any{}, 10 * time.Second}, nil
	case "slowlog":
		return viewRequest{view, map[string]any{"count": shownSlow, "hide_values": !h.mayReadValues(r, c)}, 2 * time.Second}, nil
	case "clients":
		return viewRequest{view, map[string]any{"count": shownClients}, 4 * time.Second}, nil
	case "logs":
		level, node := params.Get("level"), params.Get("node")
		if !slices.Contains(levels, level) {
			return viewRequest{}, httpErrorf(http.StatusBadRequest, "level must be debug, info, warn or error")
		}
		if node != "" && !slices.ContainsFunc(h.opt.Views.Members(), func(m rpc.Member) bool { return m.Addr == node }) {
			return viewRequest{}, httpErrorf(http.StatusBadRequest, "node must be the address of a cluster member")
		}
		return viewRequest{view, map[string]any{"level": level, "node": node, "limit": shownLines}, time.Second}, nil
	}
	return viewRequest{}, httpErrorf(http.StatusNotFound, "unknown endpoint")
}

// handleView serves the read-only endpoints that the dashboard polls.
func (h *Handler) handleView(_ http.ResponseWriter, r *http.Request, c caller) ([]byte, error) {
	name := r.PathValue("name")
	if name == "status" {
		status, err := h.cache.get(r.Context(), name, time.Second/2, h.status)
		if err != nil || !c.loggedIn && !c.ByCertificate {
			return status, err
		}
		field := `{"user":`
		if c.ByCertificate {
			field = `{"certificate_user":`
		}
		user, _ := json.Marshal(c.User) // a string always marshals
		return slices.Concat([]byte(field), user, []byte(","), status[1:]), nil
	}
	q, err := h.viewRequestFor(name, r, c)
	if err != nil {
		return nil, err
	}
	query, key := q.encode()
	return h.cache.get(r.Context(), key, q.ttl, func() ([]byte, error) {
		// Ignore this request's cancellation: other browsers may be waiting for the same result.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), viewTimeout)
		defer cancel()
		view, err := h.opt.Views.View(ctx, q.view, query)
		switch {
		case errors.Is(err, rpc.ErrQuery):
			err = httpErrorf(http.StatusBadRequest, "%v", err)
		case errors.Is(err, rpc.ErrNoView):
			err = httpErrorf(http.StatusNotFound, "this node has no view %q", q.view)
		}
		return view, err
	})
}

// status returns this node's view of the cluster, without contacting other nodes.
func (h *Handler) status() ([]byte, error) {
	node, access := h.opt.Node, h.opt.Access
	return json.Marshal(struct {
		Self      string          `json:"self"` // this node's address
		NowMs     int64           `json:"now_ms"`
		Password  bool            `json:"password"`
		Users     bool            `json:"users"`
		Cluster   json.RawMessage `json:"cluster"`
		Rebalance json.RawMessage `json:"rebalance"`
	}{h.opt.Views.Self().Addr, time.Now().UnixMilli(), !access.Valid(httpd.Anonymous()), access.HasUsers(), node.StatusJSON(), node.RebalanceStatus()})
}
