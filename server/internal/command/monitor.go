package command

import (
	"fmt"
	"time"

	"github.com/ringcache/ringcache/server/internal/push/broker"
)

// What MONITOR shows.
//
// The node of a client shows that client's commands: see server/internal/dispatch/session/monitor.go. The node that runs a script shows what the script has called, when it has ended. So nothing is
// shown of a run that is taken back and begins again.

// Bounds of what MONITOR shows, in bytes. An event loop writes it, and must not take long.
const (
	MaxShownCall = 64 << 10 // of the arguments of one command
	MaxShown     = 1 << 20  // of the lines of one transaction or script; the line that passes it is the last
)

// Lines are commands as MONITOR shows them. The zero value is ready.
type Lines struct {
	b []byte

	leftOut int // commands that there was no room for
	db      int // of the last of them
	from    string
}

// Add adds a call of a row, unless it is never shown. from says who has made it.
func (l *Lines) Add(row *Row, args [][]byte, db int, from string) {
	switch {
	case row.Has(Admin), row.Has(SkipMonitor) && !row.Has(scripted): // the flag of a script only says that it is shown before what it calls
		return
	case len(l.b) > MaxShown:
		l.leftOut, l.db, l.from = l.leftOut+1, db, from
		return
	}
	if row.Op == OpSelect {
		if next, ok := SelectedDB(args); ok {
			db = int(next)
		}
	}
	l.begin(db, from)
	room := MaxShownCall
	for i, arg := range args {
		if room <= 0 {
			l.b = fmt.Appendf(l.b, ` "... (%d more arguments)"`, len(args)-i)
			break
		}
		if row.Secret != nil && row.Secret(args, i) {
			arg = redacted
		}
		shown := arg[:min(len(arg), room)]
		if l.b = appendEscaped(append(l.b, ` "`...), shown); len(shown) < len(arg) {
			l.b = append(l.b, MoreBytes(len(arg)-len(shown))...)
		}
		l.b = append(l.b, '"')
		room -= max(len(shown), 1)
	}
	l.b = append(l.b, "\r\n"...)
}

// MoreBytes stands for so many bytes of an argument that are not shown.
func MoreBytes(n int) []byte { return fmt.Appendf(nil, "... (%d more bytes)", n) }

func (l *Lines) begin(db int, from string) {
	now := time.Now().UnixMicro()
	l.b = fmt.Appendf(l.b, "+%d.%06d [%d ", now/1e6, now%1e6, db)
	l.b = append(appendEscaped(l.b, []byte(from)), ']')
}

// appendEscaped appends text as it stands between quotes. Only printable ASCII is left, so the text can neither end a line nor steer a terminal.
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

// Show gives the lines to the monitors of all nodes, and forgets them.
func (l *Lines) Show(to *broker.Broker) {
	if len(l.b) > 0 {
		it := l.take()
		it.Stamp = to.LocalStamp()
		to.Publish(&it)
	}
}

func (l *Lines) take() broker.Item {
	if l.leftOut > 0 {
		l.begin(l.db, l.from)
		l.b = fmt.Appendf(l.b, " \"... (%d more commands)\"\r\n", l.leftOut)
	}
	it := broker.Item{Kind: broker.Monitor, Body: l.b}
	*l = Lines{}
	return it
}

// fromScript is who has made a call that a script has made.
const fromScript = "lua"

// showCall notes for the monitors, if there are any, what a script is about to call.
func (r *scriptRun) showCall(row *Row) {
	if n := r.c.Node; n != nil && n.News().Wanted(broker.Monitor) {
		r.shown.Add(row, r.c.Args, r.db, fromScript)
	}
}

// showCalls follows a script that has ended on an event loop, or in a batch. What it has called is shown if the run stays.
func (r *scriptRun) showCalls() {
	if len(r.shown.b) > 0 {
		it := r.shown.take()
		it.Stamp = r.c.Node.News().LocalStamp()
		announceMessage(r.c, r.c.Slot, &it)
	}
}
