package command

import (
	"fmt"
	"time"

	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// MONITOR output. A client's node publishes that client's commands (see package session). The node that runs a script
// publishes its calls when it ends, so an attempt that is rolled back and restarted does not appear.

// Limits on MONITOR output, which is formatted on an event loop.
const (
	MaxMonitorCallBytes = 64 << 10 // argument bytes shown per command
	MaxMonitorBytes     = 1 << 20  // output per transaction or script; the line that exceeds it is the last
)

// MonitorLines accumulates commands in MONITOR format. The zero value is ready to use.
type MonitorLines struct {
	b []byte

	omitted int // commands dropped because of MaxMonitorBytes
	db      int // database of the last omitted command
	from    string
}

// Add appends a call, unless MONITOR hides the command. from identifies the caller.
func (l *MonitorLines) Add(row *Row, args [][]byte, db int, from string) {
	switch {
	case row.Has(Admin), row.Has(SkipMonitor) && !row.Has(scripted):
		// On scripts, SkipMonitor only means that the script appears before its calls.
		return
	case len(l.b) > MaxMonitorBytes:
		l.omitted, l.db, l.from = l.omitted+1, db, from
		return
	}
	if row.Op == OpSelect {
		if next, ok := SelectedDB(args); ok {
			db = int(next)
		}
	}
	l.begin(db, from)
	remaining := MaxMonitorCallBytes
	for i, arg := range args {
		if remaining <= 0 {
			l.b = fmt.Appendf(l.b, ` "... (%d more arguments)"`, len(args)-i)
			break
		}
		if row.Secret != nil && row.Secret(args, i) {
			arg = redacted
		}
		shown := arg[:min(len(arg), remaining)]
		if l.b = appendEscaped(append(l.b, ` "`...), shown); len(shown) < len(arg) {
			l.b = append(l.b, TruncationSuffix(len(arg)-len(shown))...)
		}
		l.b = append(l.b, '"')
		remaining -= max(len(shown), 1)
	}
	l.b = append(l.b, "\r\n"...)
}

// TruncationSuffix returns the placeholder for n omitted bytes of an argument.
func TruncationSuffix(n int) []byte { return fmt.Appendf(nil, "... (%d more bytes)", n) }

func (l *MonitorLines) begin(db int, from string) {
	now := time.Now().UnixMicro()
	l.b = fmt.Appendf(l.b, "+%d.%06d [%d ", now/1e6, now%1e6, db)
	l.b = append(appendEscaped(l.b, []byte(from)), ']')
}

// appendEscaped escapes text to printable ASCII, so that it cannot inject line breaks or terminal control codes.
func appendEscaped(b, text []byte) []byte {
	const digits = "0123456789abcdef"
	for _, c := range text {
		switch {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c >= ' ' && c <= '~':
			b = append(b, c)
		case c >= '\a' && c <= '\n':
			b = append(b, '\\', "abtn"[c-'\a'])
		case c == '\r':
			b = append(b, '\\', 'r')
		default:
			b = append(b, '\\', 'x', digits[c>>4], digits[c&15])
		}
	}
	return b
}

// Publish sends the lines to the monitors of all nodes, and resets l.
func (l *MonitorLines) Publish(to *broker.Broker) {
	if len(l.b) > 0 {
		it := l.take()
		it.Stamp = to.LocalStamp()
		to.Publish(&it)
	}
}

func (l *MonitorLines) take() broker.Event {
	if l.omitted > 0 {
		l.begin(l.db, l.from)
		l.b = fmt.Appendf(l.b, " \"... (%d more commands)\"\r\n", l.omitted)
	}
	it := broker.Event{Kind: broker.Monitor, Body: l.b}
	*l = MonitorLines{}
	return it
}

// fromScript is the client address that MONITOR shows for a script's calls.
const fromScript = "lua"

func (r *scriptRun) recordForMonitor(row *Row) {
	if n := r.c.Node; n != nil && n.Broker().HasSubscribers(broker.Monitor) {
		r.monitor.Add(row, r.c.Args, r.db, fromScript)
	}
}

// publishToMonitor publishes, on commit, the calls of a script that ran on an event loop or in a group commit.
func (r *scriptRun) publishToMonitor() {
	if len(r.monitor.b) > 0 {
		it := r.monitor.take()
		it.Stamp = r.c.Node.Broker().LocalStamp()
		publishOnCommit(r.c, r.c.Slot, &it)
	}
}
