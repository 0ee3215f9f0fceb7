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
	Node  string    // the address, the port or the beginning of the id of the only node to show
	Limit int       // lines, 2000 at most; 0 means 200
	// After is the Cursor of an earlier answer of any node, or LogsStart. Then the answer has the oldest lines behind it, and no line
	// that the reader has had. Otherwise it has the newest lines.
	After string
}

// Logs is a part of the merged log of all nodes.
type Logs struct {
	Lines   []LogLine `json:"lines"` // oldest first
	Cursor  string    `json:"cursor"`
	More    bool      `json:"more"`    // not all lines have fitted
	TimeUS  int64     `json:"time_us"` // when the node was asked, by its clock
	Nodes   []string  `json:"nodes"`   // the addresses of all nodes: a reader can go on at any of them
	Missing []Silent  `json:"missing"` // of these nodes there are only the warnings that others keep
}

// LogLine is one line of a node's log. In its texts, what is not printable UTF-8 is written as \xNN.
type LogLine struct {
	TimeUS  int64       `json:"time_us"` // Unix time in microseconds, by the clock of its node
	Node    string      `json:"node"`    // its address
	Level   string      `json:"level"`
	Message string      `json:"message"`
	Attrs   [][2]string `json:"attrs"` // keys and values
	Lost    uint64      `json:"lost"`  // how many lines its node has logged directly before it that nobody has any more
}

// Time is when the line was logged.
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
