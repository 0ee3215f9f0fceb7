package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringcache/ringcache/client"
)

const (
	logsEvery   = 250 * time.Millisecond // polling interval of --follow
	maxLogLines = 2000                   // the server's page size limit
)

type logsCmd struct {
	Follow bool   `short:"f" help:"Stream new lines until you press Ctrl-C."`
	Since  string `placeholder:"10m|TIME" help:"Show lines newer than a duration such as 10m, or a time such as 2026-01-31T12:00:00Z."`
	Level  string `enum:"debug,info,notice,warn,warning,error" default:"debug" placeholder:"LEVEL" help:"Minimum level: debug, info, warn or error."`
	Node   string `placeholder:"NODE" predictor:"node" help:"Show only this node: ${node}"`
	Lines  *int   `short:"n" placeholder:"N" help:"Show only the newest N lines, 2000 at most. Default: 200, or all with --since."`
}

func (*logsCmd) Help() string {
	return `Each node keeps its recent log lines in memory. For a node that is down, you see its last warnings and errors, which the other
nodes keep. If the connected node fails during --follow, cachectl tries the other nodes. With -o json, each line is one object.

    cachectl logs --since 10m --level warn
    cachectl logs -f -o json | jq -r 'select(.level == "error") | .message'`
}

func (l *logsCmd) Validate() error {
	if l.Lines != nil && (*l.Lines < 0 || *l.Lines > maxLogLines) {
		return fmt.Errorf("--lines must be from 0 to %d", maxLogLines)
	}
	_, err := l.since(time.Now())
	return err
}

// since parses --since. It returns the zero time if the flag is unset.
func (l *logsCmd) since(now time.Time) (time.Time, error) {
	if l.Since == "" {
		return time.Time{}, nil
	}
	if d, err := time.ParseDuration(l.Since); err == nil && d >= 0 {
		return now.Add(-d), nil
	}
	for _, layout := range []string{time.RFC3339, time.DateTime, "2006-01-02T15:04:05", time.DateOnly} {
		if t, err := time.ParseInLocation(layout, l.Since, time.Local); err == nil {
			return t, nil
		}
	}
	return time.Time{}, errors.New("--since must be a duration such as 10m, or a time such as 2026-01-31T12:00:00Z")
}

// firstQuery selects the newest lines or, with --since but no --lines, the first page from that time.
func (l *logsCmd) firstQuery() (q client.LogQuery, err error) {
	redisNames := map[string]string{"notice": "info", "warning": "warn"}
	q = client.LogQuery{Level: cmp.Or(redisNames[l.Level], l.Level)}
	switch {
	case l.Lines != nil:
		q.Limit = max(*l.Lines, 1)
	case l.Since != "":
		q.Limit, q.After = maxLogLines, client.LogsStart
	}
	q.Since, err = l.since(time.Now())
	return q, err
}

func (l *logsCmd) Run(e *env) error {
	q, err := l.firstQuery()
	if err != nil {
		return err
	}
	if q.Node, err = l.nodeFilter(e); err != nil {
		return err
	}
	p := &logPrinter{e: e, notes: e.stderr, colours: e.colours}
	r := &logReader{e: e, addr: e.addr, known: []string{e.addr}}
	defer r.close()
	logs, err := r.fetch(q)
	if err != nil {
		return explainUnsupported(e.addr, err)
	}
	switch {
	case l.Lines != nil && *l.Lines == 0:
		logs.Lines = nil
	case l.Lines == nil && q.After == "" && logs.More:
		p.note("showing the newest %s; use --since for older ones", counted(len(logs.Lines), "line"))
	}
	logs.More = logs.More && q.After != "" // without a cursor, More refers to older lines
	for began := logs.TimeUS; ; {
		if err := p.print(logs); err != nil {
			return err
		}
		q.After, q.Limit = logs.Cursor, maxLogLines
		if l.Follow {
			if logs = r.await(q, logs.More, p); logs == nil {
				return nil // Ctrl-C is the usual way to end
			}
			continue
		}
		// Stop at lines logged after this command began, or a log flood would keep it paging forever.
		if n := len(logs.Lines); !logs.More || n > 0 && logs.Lines[n-1].TimeUS > began {
			return nil
		}
		if logs, err = r.fetchAny(q); err != nil {
			return err
		}
	}
}

// nodeFilter resolves --node to an ID or an address. An address selects every node that has had it.
func (l *logsCmd) nodeFilter(e *env) (string, error) {
	if l.Node == "" {
		return "", nil
	}
	s, err := e.status(e.ctx)
	if err != nil {
		return "", err
	}
	switch found := matchNodes(s, l.Node); {
	case len(found) == 0 && len(l.Node) >= minIDPrefix:
		return l.Node, nil // perhaps a removed node, whose warnings the others still keep
	case shareAddress(found) && !matchesID(found[0].ID, l.Node):
		return found[0].Addr, nil
	}
	n, err := findNode(s, l.Node)
	return n.ID, err
}

// logReader fetches log pages from one node, and fails over to the others.
type logReader struct {
	e       *env
	addr    string       // address of the node being queried
	conn    *client.Conn // connection to addr, or nil
	known   []string     // the address that the user has given, and those of all nodes
	members []string     // the node list from which known was built
}

func (r *logReader) close() {
	if r.conn != nil {
		_ = r.conn.Close()
		r.conn = nil
	}
}

// fetch queries the current node.
func (r *logReader) fetch(q client.LogQuery) (logs *client.Logs, err error) {
	ctx, cancel := context.WithTimeout(r.e.ctx, requestTimeout)
	defer cancel()
	if r.conn == nil {
		r.conn, err = client.Dial(ctx, r.addr, r.e.login)
	}
	if err == nil {
		logs, err = r.conn.Logs(ctx, q)
	}
	if err != nil {
		r.close()
		return nil, r.e.explainNetwork(r.addr, err)
	}
	// A node that has just started knows only itself, so its list must not replace ours.
	if len(logs.Nodes) > 1 && !slices.Equal(logs.Nodes, r.members) {
		r.learn(ctx, logs.Nodes)
	}
	return logs, nil
}

// learn updates the addresses to fail over to.
func (r *logReader) learn(ctx context.Context, members []string) {
	addrs := slices.Clone(members)
	if r.e.login.TLSConfig != nil { // only the status has TLS ports and host names
		if s, err := r.conn.Status(ctx); err == nil {
			addrs = nil
			for i := range s.Nodes {
				addrs = append(addrs, r.e.dialAddr(&s.Nodes[i]))
			}
		}
	}
	r.members = members
	r.known = append(slices.DeleteFunc(addrs, func(addr string) bool { return addr == r.e.addr }), r.e.addr)
}

// fetchAny tries each node until one replies. If all fail, it returns the first error.
func (r *logReader) fetchAny(q client.LogQuery) (*client.Logs, error) {
	logs, first := r.fetch(q)
	if first != nil && !timedOut(first) { // a tunnel may have dropped the connection, and be the only way in
		logs, first = r.fetch(q)
	}
	if first == nil {
		return logs, nil
	}
	next := slices.Index(r.known, r.addr) + 1
	// retry the current node last: it may only have been slow
	for _, addr := range slices.Concat(r.known[next:], r.known[:next]) {
		r.addr = addr
		if logs, err := r.fetch(q); err == nil {
			return logs, nil
		}
	}
	return nil, first
}

// await retries until it gets the next page. It returns nil if the user interrupts.
func (r *logReader) await(q client.LogQuery, atOnce bool, p *logPrinter) *client.Logs {
	for told := false; ; atOnce = false {
		if !atOnce {
			select {
			case <-r.e.ctx.Done():
			case <-time.After(logsEvery):
			}
		}
		logs, err := r.fetchAny(q)
		switch {
		case r.e.ctx.Err() != nil:
			return nil
		case err == nil:
			if told {
				p.note("reconnected to %s", r.addr)
			}
			return logs
		case !told:
			told = true
			p.note("no node is reachable, retrying: %s", withoutPrefixes(err.Error()))
		}
	}
}
