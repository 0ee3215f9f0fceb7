package logs

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/rpc"
)

const (
	defaultLimit = 200 // lines returned if Query.Limit is 0
	maxLimit     = 2000
	// viewBytes bounds the total size of the lines fetched for one view. Each node gets an equal share.
	viewBytes = 16 << 20
)

// Query is the query of the view "logs".
type Query struct {
	SinceMS int64  `json:"since_ms"` // Unix time in milliseconds; older lines are left out
	Level   string `json:"level"`    // debug, info, warn or error; lower levels are left out
	Node    string `json:"node"`     // filter by node address, port or ID prefix
	Limit   int    `json:"limit"`    // most lines to return, capped at 2000; 0 means 200
	// After is the Cursor of an earlier view, or [Start], to continue from. If empty, the newest lines are returned.
	After string `json:"after"`
}

// View is the response of the "logs" view. Its JSON names are a public interface.
type View struct {
	Lines   []Line            `json:"lines"` // oldest first
	Cursor  string            `json:"cursor"`
	More    bool              `json:"more"`    // more lines matched than fit in this response
	TimeUS  int64             `json:"time_us"` // Unix time of the query, in microseconds
	Nodes   []string          `json:"nodes"`   // addresses of all nodes; Cursor is valid on each
	Missing []rpc.MissingNode `json:"missing"`
}

// Line is one line of a View.
type Line struct {
	TimeUS  int64       `json:"time_us"` // Unix time in microseconds, by the clock of its node
	Node    string      `json:"node"`
	Level   string      `json:"level"`
	Message string      `json:"message"`
	Attrs   [][2]string `json:"attrs"`
	Lost    uint64      `json:"lost"` // number of this node's lines lost just before this one
}

// request validates q and builds the request to send to each node. nodes is the cluster size.
func (q *Query) request(nodes int) (*readRequest, error) {
	minLevel := slices.Index(levelNames[:], cmp.Or(q.Level, levelNames[levelDebug]))
	switch {
	case minLevel < 0:
		return nil, fmt.Errorf(`%w: "level" must be debug, info, warn or error`, rpc.ErrQuery)
	case q.Limit < 0:
		return nil, fmt.Errorf(`%w: "limit" must not be negative`, rpc.ErrQuery)
	case q.SinceMS < 0 || q.SinceMS > math.MaxInt64/1000:
		return nil, fmt.Errorf(`%w: "since_ms" must be a Unix time in milliseconds`, rpc.ErrQuery)
	case len(q.Node) > maxName:
		return nil, fmt.Errorf(`%w: "node" has more than %d bytes`, rpc.ErrQuery, maxName)
	}
	after, err := parseCursor(q.After)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", rpc.ErrQuery, err)
	}
	return &readRequest{
		After: after, Since: q.SinceMS * 1000, Level: level(minLevel), Node: q.Node, Newest: q.After == "",
		Limit: min(cmp.Or(q.Limit, defaultLimit), maxLimit), Bytes: viewBytes / nodes,
	}, nil
}

// view asks all nodes, and merges their lines.
func (s *Service) view(ctx context.Context, query Query) (*View, error) {
	q, err := query.request(len(s.node.Members()))
	if err != nil {
		return nil, err
	}
	now := time.Now()
	all := rpc.AskAll[readReply](ctx, s.node, topicRead, q)
	v := merge(q, all)
	v.TimeUS = now.UnixMicro()
	known := q.Node == "" || len(q.After) > 0 // a reader with a cursor may be following a since removed node
	var meant []rpc.Result[readReply]
	for _, res := range all {
		v.Nodes = append(v.Nodes, res.Addr)
		if (&source{ID: res.ID, Addr: res.Addr}).matches(q.Node) {
			meant = append(meant, res)
		}
		known = known || len(meant) > 0 || len(res.Value.Runs) > 0
	}
	if !known {
		return nil, fmt.Errorf("%w: unknown node %q", rpc.ErrQuery, q.Node)
	}
	v.Missing = rpc.Missing(meant)
	return v, nil
}

// mergedRun holds the lines that one process logged, as returned by that process and by its backups.
type mergedRun struct {
	source
	own   bool // the process that logged the lines has replied
	end   position
	lines []*replyLine
}

// gather groups the lines of all replies by the process that logged them.
func gather(all []rpc.Result[readReply]) map[uint64]*mergedRun {
	runs := map[uint64]*mergedRun{}
	for i := range all {
		if all[i].Err != nil {
			continue
		}
		for _, r := range all[i].Value.Runs {
			g := runs[r.Run]
			if g == nil {
				g = &mergedRun{}
				runs[r.Run] = g
			}
			if r.Own || !g.own && r.End.number() >= g.end.number() {
				g.source, g.own, g.end = r.source, r.Own, r.End
				g.sanitize()
			}
			for k := range r.Lines {
				g.lines = append(g.lines, &r.Lines[k])
			}
		}
	}
	return runs
}

// dedup sorts and deduplicates the lines, counting as lost only those that no node has. A backup that replied later
// than the source may have a newer warning. That is left for the next view, or the lines before it would seem lost.
func (g *mergedRun) dedup(minLevel level) {
	g.lines = slices.DeleteFunc(g.lines, func(f *replyLine) bool { return f.Pos.number() > g.end.number() })
	slices.SortFunc(g.lines, func(a, b *replyLine) int {
		return cmp.Or(cmp.Compare(a.Pos.number(), b.Pos.number()), cmp.Compare(a.Lost, b.Lost))
	})
	g.lines = slices.CompactFunc(g.lines, func(a, b *replyLine) bool { return a.Pos.number() == b.Pos.number() })
	for i := 1; i < len(g.lines); i++ {
		g.lines[i].Lost = min(g.lines[i].Lost, lostBetween(g.lines[i-1].Pos, g.lines[i].Pos, minLevel))
	}
}

// merge builds a view's lines and cursor from the replies to q.
func merge(q *readRequest, all []rpc.Result[readReply]) *View {
	type entry struct {
		*replyLine
		of *mergedRun
	}
	var entries []entry
	runs := gather(all)
	for _, g := range runs {
		g.dedup(q.Level)
		for _, f := range g.lines {
			entries = append(entries, entry{f, g})
		}
	}
	v, count := &View{Lines: []Line{}}, len(entries)
	for i := range all {
		a := &all[i].Value
		v.More = v.More || a.More
		if a.Edge != 0 {
			entries = slices.DeleteFunc(entries, func(e entry) bool { return q.Newest && e.sortKey() < a.Edge || !q.Newest && e.sortKey() > a.Edge })
		}
	}
	slices.SortFunc(entries, func(a, b entry) int {
		return cmp.Or(cmp.Compare(a.sortKey(), b.sortKey()), cmp.Compare(a.of.Run, b.of.Run))
	})
	if over := max(len(entries)-q.Limit, 0); q.Newest {
		entries = entries[over:]
	} else {
		entries = entries[:len(entries)-over]
	}
	v.More = v.More || len(entries) < count

	next := cursor{}
	maps.Copy(next, q.After)
	for _, e := range entries {
		e.sanitize()
		next[e.of.Run] = e.Pos
		v.Lines = append(v.Lines, Line{e.Time, e.of.Addr, levelNames[e.Level], e.Message, append([][2]string{}, e.Attrs...), e.Lost})
	}
	if q.Newest || !v.More { // nothing is left to show, so move the cursor to the end of every process's log
		for run, g := range runs {
			if g.end.number() > next[run].number() {
				next[run] = g.end
			}
		}
	}
	next.trim(runs)
	v.Cursor = next.String()
	return v
}
