package clusterview

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/internal/rpc"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
)

const topicActive = "clients-active"

const (
	defaultRows = 100
	maxRows     = 1000
	maxRowText  = 128 // byte limit for a client's name, and for its library string
)

// rowsQuery holds the parameters of the "slowlog" and "clients" views.
type rowsQuery struct {
	Count      *int `json:"count"`
	HideValues bool `json:"hide_values"` // slowlog: show only the command and its first argument
}

func (q rowsQuery) count() (int, error) {
	switch {
	case q.Count == nil:
		return defaultRows, nil
	case *q.Count < 0:
		return 0, fmt.Errorf("%w: count must not be negative", rpc.ErrQuery)
	}
	return min(*q.Count, maxRows), nil
}

// SlowView is the response of the "slowlog" view. Its JSON names are a public interface.
type SlowView struct {
	Entries []SlowRow         `json:"entries"` // the newest first
	Missing []rpc.MissingNode `json:"missing"`
}

// SlowRow is an entry of the slow log.
type SlowRow struct {
	ID         uint64   `json:"id"`
	TimeMs     int64    `json:"time_ms"`
	Micros     int64    `json:"micros"`
	Args       []string `json:"args"`
	ClientAddr string   `json:"client_addr"`
	ClientName string   `json:"client_name"`
	Node       string   `json:"node"` // the node that ran the command
}

func (col *Collector) slowView(ctx context.Context, q rowsQuery) (SlowView, error) {
	count, err := q.count()
	if err != nil {
		return SlowView{}, err
	}
	entries, missing := scope{Collector: col}.commandLog(ctx, slowlog.Slow, count)
	v := SlowView{Entries: make([]SlowRow, len(entries)), Missing: missing}
	for i, e := range entries {
		args := make([]string, len(e.Args))
		for j, arg := range e.Args {
			args[j] = rpc.Escape(string(arg))
		}
		if q.HideValues && len(args) > 2 {
			args = append(args[:2], "(redacted)")
		}
		v.Entries[i] = SlowRow{e.ID, e.UnixMicros / 1000, e.Value, args, rpc.Escape(e.Addr), rpc.Escape(e.Name), e.Node}
	}
	return v, nil
}

// ClientsView is the response of the "clients" view. Its JSON names are a public interface.
type ClientsView struct {
	Total   int               `json:"total"`
	Clients []ClientRow       `json:"clients"` // most recently active first
	Missing []rpc.MissingNode `json:"missing"`
}

// ClientRow describes a client connection.
type ClientRow struct {
	ID          uint64 `json:"id"`
	Node        string `json:"node"` // the node it is connected to
	Addr        string `json:"addr"`
	Name        string `json:"name"`
	Lib         string `json:"lib"`
	AgeS        int64  `json:"age_s"`
	IdleS       int64  `json:"idle_s"`
	LastCommand string `json:"last_command"`
}

// keepActive keeps only the count most recently active clients.
func (v *ClientsView) keepActive(count int) {
	slices.SortFunc(v.Clients, func(a, b ClientRow) int { return cmp.Or(cmp.Compare(a.IdleS, b.IdleS), cmp.Compare(a.ID, b.ID)) })
	v.Clients = v.Clients[:min(len(v.Clients), max(count, 0), maxRows)]
}

// activeClients returns this node's part of the "clients" view.
func (col *Collector) activeClients(count int) ClientsView {
	all := col.opt.Local.Clients()
	v := ClientsView{Total: len(all), Clients: make([]ClientRow, len(all))}
	for i := range all {
		c := &all[i]
		lib := strings.TrimSpace(truncate(c.LibName, maxRowText/2) + " " + truncate(c.LibVer, maxRowText/2))
		// Client and library names need no escaping: they are printable ASCII.
		v.Clients[i] = ClientRow{c.ID, col.opt.RPC.Self().Addr, rpc.Escape(c.Addr), truncate(c.Name, maxRowText), lib, c.AgeSec, c.IdleSec, c.Cmd}
	}
	v.keepActive(count)
	return v
}

func (col *Collector) clientsView(ctx context.Context, q rowsQuery) (ClientsView, error) {
	count, err := q.count()
	if err != nil {
		return ClientsView{}, err
	}
	all := rpc.AskAll[ClientsView](ctx, col.opt.RPC, topicActive, count)
	v := ClientsView{Clients: []ClientRow{}, Missing: rpc.Missing(all)}
	for _, res := range all {
		v.Total += res.Value.Total
		v.Clients = append(v.Clients, res.Value.Clients...)
	}
	v.keepActive(count)
	return v, nil
}
