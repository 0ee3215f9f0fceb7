package dashboard

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/observe/audit"
	"github.com/ringcache/ringcache/server/internal/observe/httpd"
)

const (
	maxActions    = 4                // most admin actions that may wait for the leader at once
	actionTimeout = 70 * time.Second // HTTP write deadline; slightly above the rebalance planning timeout
)

type actionRequest struct {
	Node ring.NodeID `json:"node"` // target of failover, drain, undrain and remove
	Rate int64       `json:"rate"` // rebalance limit in bytes per second per node; 0 = unlimited
}

// handleAction starts an operator action and logs it. The dashboard polls the status for its progress.
func (h *Handler) handleAction(w http.ResponseWriter, r *http.Request, c caller) (body []byte, err error) {
	if actionCommands(r) == nil {
		return nil, httpErrorf(http.StatusNotFound, "unknown action")
	}
	var o actionRequest
	if err := readBody(r, &o); err != nil {
		return nil, err
	}
	run, entry, err := h.prepareAction(r.Context(), r.PathValue("name"), o)
	if err == nil {
		body, err = h.runAction(w, run)
	}
	entry.Origin, entry.Addr = "dashboard", r.RemoteAddr
	if c.User != httpd.DefaultUser {
		entry.User = c.User
	}
	switch {
	case entry.Action == "":
	case err != nil:
		h.audit.Record(h.opt.Log, &entry, audit.Failed, err.Error())
	default:
		h.audit.Record(h.opt.Log, &entry, audit.OK, "")
	}
	return body, err
}

func (h *Handler) runAction(w http.ResponseWriter, run func() ([]byte, error)) ([]byte, error) {
	select {
	case h.actionSem <- struct{}{}:
		defer func() { <-h.actionSem }()
	default:
		return nil, httpErrorf(http.StatusTooManyRequests, "too many actions are in progress; try again in a moment")
	}
	// Extend the write deadline. This fails only if w does not support deadlines.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(actionTimeout))
	body, err := run()
	if err != nil {
		return nil, httpErrorf(http.StatusConflict, "%s", strings.TrimPrefix(err.Error(), "ERR "))
	}
	return body, nil
}

// prepareAction validates o, and returns the function that runs the action. entry is zero if there is nothing to log.
func (h *Handler) prepareAction(ctx context.Context, name string, o actionRequest) (run func() ([]byte, error), entry audit.Entry, err error) {
	node := h.opt.Node
	switch name {
	case "plan":
		return func() ([]byte, error) { return node.Rebalance(true, 0) }, entry, nil
	case "rebalance":
		if o.Rate < 0 || o.Rate > ring.MaxRate {
			err = httpErrorf(http.StatusBadRequest, "the rate must be from 0 to %d bytes per second", int64(ring.MaxRate))
		}
		return func() ([]byte, error) { return node.Rebalance(false, o.Rate) }, audit.Entry{Action: name, Args: fmt.Sprint("RATE ", o.Rate)}, err
	case "cancel":
		return func() ([]byte, error) { return []byte("{}"), node.CancelRebalance() }, audit.Entry{Action: "rebalance-cancel"}, nil
	case "bigkeys":
		return func() ([]byte, error) { return h.startBigKeys(ctx) }, audit.Entry{Action: name}, nil
	case "remove":
		run = func() ([]byte, error) { return []byte("{}"), node.Remove(string(o.Node)) }
	case "failover":
		run = func() ([]byte, error) { return handoffJSON(node.Failover(string(o.Node))) }
	case "drain", "undrain":
		run = func() ([]byte, error) { return handoffJSON(node.Drain(string(o.Node), name == "drain")) }
	default:
		return nil, entry, httpErrorf(http.StatusNotFound, "unknown action")
	}
	members := h.opt.Views.Members()
	i := slices.IndexFunc(members, func(m rpc.Member) bool { return m.ID == o.Node })
	if i < 0 {
		return nil, audit.Entry{Action: name, Target: string(o.Node)}, httpErrorf(http.StatusBadRequest, "node must be the ID of a cluster member")
	}
	return run, audit.Entry{Action: name, Target: members[i].Addr}, nil
}

// startBigKeys starts a scan, and drops the cached result of the previous one.
func (h *Handler) startBigKeys(ctx context.Context) ([]byte, error) {
	_, cached := bigKeysRequest.encode()
	defer h.cache.forget(cached)
	query, _ := viewRequest{query: map[string]any{"start": true, "count": shownKeys}}.encode()
	return h.opt.Views.View(context.WithoutCancel(ctx), "bigkeys", query)
}

func handoffJSON(handed, stuck int, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	return json.Marshal(map[string]int{"handed": handed, "stuck": stuck})
}
