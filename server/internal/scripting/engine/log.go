package engine

import (
	"strings"

	"github.com/ringcache/ringcache/server/script/lua"
)

// maxLogLine is how many bytes of its arguments redis.log takes. They may be one long string thousands of times.
const maxLogLine = 16 << 10

func redisLog(c *lua.Call) lua.Value {
	if len(c.Args) < 2 {
		fail(c, "redis.log() requires two arguments or more.")
	}
	f, ok := lua.ToNumber(c.Arg(1))
	if !ok {
		fail(c, "First argument must be a number (log level).")
	}
	level := int32(lua.ToInt64(f))
	if level < 0 || level > 3 {
		fail(c, "Invalid debug level.")
	}
	var parts []string
	room := maxLogLine
	for i := 2; i <= len(c.Args); i++ {
		if v := c.Arg(i); v.Kind() == lua.KindString || v.IsNumber() {
			s := c.CheckString(i)
			s = s[:min(len(s), room)]
			parts, room = append(parts, s), room-len(s)
		}
	}
	of(c).log(logLine{int(level), strings.Join(parts, " ")})
	return c.Return()
}

// logLine is what a script has logged.
type logLine struct {
	level int
	text  string
}

// maxHeldLines is how many lines a run with a budget may log. With more, it is over its budget.
const maxHeldLines = 256

// log logs a line. A run with a budget may have to begin again, so its lines wait for its end.
func (st *state) log(line logLine) {
	switch {
	case st.loading != nil:
		if log := st.library.log; log != nil { // else the body has logged this when the library was loaded
			log(line)
		}
	case st.request.Budget == 0:
		st.engine.options.Log(line.level, line.text)
	case len(st.held) == maxHeldLines:
		st.Over()
	default:
		st.held = append(st.held, line)
	}
}

// logHeld logs the lines that have waited for the end of a run, unless that was over its budget.
func (st *state) logHeld() {
	if !st.request.Over {
		for _, line := range st.held {
			st.engine.options.Log(line.level, line.text)
		}
	}
	st.held = nil
}
