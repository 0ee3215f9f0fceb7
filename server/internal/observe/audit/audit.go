// Package audit logs operator actions, such as a failover or FLUSHALL, with their origin and outcome.
//
// The node that receives the request writes the line: package session for commands, and the dashboard for its buttons.
package audit

import (
	"context"
	"log/slog"
	"sync"
	"time"
)

// An application can send FLUSHDB thousands of times per second. Each action and outcome has its own limit, so that
// such a flood neither fills the disk nor hides other actions.
const (
	window         = time.Minute
	linesPerWindow = 100
	maxText        = 512 // bytes of an attribute
)

// Outcome says how an action has ended.
type Outcome string

// The outcomes.
const (
	OK      Outcome = "ok"      // done, or accepted and continuing in the background
	Failed  Outcome = "failed"  // the caller got an error
	Unknown Outcome = "unknown" // the connection closed before the reply
)

// Entry describes an action. Empty fields are not logged.
type Entry struct {
	Action string // one of a fixed set of names
	Target string // the node that the action applies to
	Args   string // must not contain secrets
	Origin string // "client" or "dashboard"
	Addr   string // remote address of the connection
	Name   string // from CLIENT SETNAME
	User   string // the ACL user; empty for the default user
}

// Log writes rate-limited audit lines. The zero value is ready for concurrent use.
type Log struct {
	mu struct {
		sync.Mutex // leaf lock
		quotas     map[string]quota
	}
}

type quota struct {
	since           time.Time
	logged, leftOut int
}

// Record writes one line about e. reason is the error text of a failed action.
func (l *Log) Record(to *slog.Logger, e *Entry, outcome Outcome, reason string) {
	leftOut, ok := l.allow(e.Action + " " + string(outcome))
	if !ok {
		return
	}
	var attrs []slog.Attr
	for _, a := range [][2]string{
		{"action", e.Action},
		{"target", e.Target},
		{"args", e.Args},
		{"origin", e.Origin},
		{"addr", e.Addr},
		{"name", e.Name},
		{"user", e.User},
		{"outcome", string(outcome)},
		{"err", reason},
	} {
		if len(a[1]) > maxText {
			a[1] = a[1][:maxText] + "..."
		}
		if a[1] != "" {
			attrs = append(attrs, slog.String(a[0], a[1]))
		}
	}
	if leftOut > 0 {
		attrs = append(attrs, slog.Int("left_out", leftOut))
	}
	to.LogAttrs(context.Background(), slog.LevelInfo, "operator action", attrs...)
}

// allow reports whether a line of this kind may be logged now, and how many were suppressed before it.
func (l *Log) allow(kind string) (leftOut int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.quotas == nil {
		l.mu.quotas = map[string]quota{}
	}
	q := l.mu.quotas[kind]
	if time.Since(q.since) >= window {
		leftOut, q = q.leftOut, quota{since: time.Now()}
	}
	if ok = q.logged < linesPerWindow; ok {
		q.logged++
	} else {
		q.leftOut++
	}
	l.mu.quotas[kind] = q
	return leftOut, ok
}
