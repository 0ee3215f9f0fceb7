package client

import (
	"context"
	"time"
)

// LogsStart is the cursor of a reader who has seen no line yet: see [LogQuery].
const LogsStart = "start"

// LogQuery says which lines [Conn.Logs] returns. The zero value asks for the newest 200 lines of all nodes.
type LogQuery struct {
	Since time.Time // older lines are left out
	Level string    // "debug", "info", "warn" or "error"; lower levels are left out
	Node  string    // filter by node address, port or ID prefix
	Limit int       // most lines to return, up to 2000; 0 means 200
	// After is a Cursor from any node, or LogsStart, to continue from. If empty, the newest lines are returned.
	After string
}

// Logs is one page of the merged log of all nodes.
type Logs struct {
	Lines   []LogLine `json:"lines"` // oldest first
	Cursor  string    `json:"cursor"`
	More    bool      `json:"more"`    // more lines matched than fit in this page
	TimeUS  int64     `json:"time_us"` // Unix time of the query, by the queried node's clock
	Nodes   []string  `json:"nodes"`   // addresses of all nodes; Cursor is valid on each
	Missing []Silent  `json:"missing"` // unreachable nodes; only their replicated warnings are shown
}

// LogLine is one line of a node's log. Bytes that are not printable UTF-8 are hex-escaped.
type LogLine struct {
	TimeUS  int64       `json:"time_us"` // Unix time in microseconds, by the clock of its node
	Node    string      `json:"node"`    // address of the node that logged the line
	Level   string      `json:"level"`
	Message string      `json:"message"`
	Attrs   [][2]string `json:"attrs"` // keys and values
	Lost    uint64      `json:"lost"`  // number of this node's lines lost just before this one
}

// Time returns when the line was logged.
func (l *LogLine) Time() time.Time { return time.UnixMicro(l.TimeUS) }

// Logs returns lines of all nodes, merged by time. It takes up to two seconds if a node hangs.
func (c *Conn) Logs(ctx context.Context, q LogQuery) (*Logs, error) {
	query := struct {
		SinceMS int64  `json:"since_ms,omitempty"`
		Level   string `json:"level,omitempty"`
		Node    string `json:"node,omitempty"`
		Limit   int    `json:"limit,omitempty"`
		After   string `json:"after,omitempty"`
	}{max(q.Since.UnixMilli(), 0), q.Level, q.Node, q.Limit, q.After}
	logs := new(Logs)
	if err := c.View(ctx, "logs", query, logs); err != nil {
		return nil, err
	}
	return logs, nil
}
