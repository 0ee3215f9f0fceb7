package engine

import (
	"strings"

	"github.com/ringcache/ringcache/server/script/lua"
)

// maxLogLine limits a redis.log line, in bytes. A script could pass the same long string thousands of times.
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
	remaining := maxLogLine
	for i := 2; i <= len(c.Args); i++ {
		if v := c.Arg(i); v.Kind() == lua.KindString || v.IsNumber() {
			s := c.CheckString(i)
			s = s[:min(len(s), remaining)]
			parts, remaining = append(parts, s), remaining-len(s)
		}
	}
	stateOf(c).log(logLine{int(level), strings.Join(parts, " ")})
	return c.Return()
}

type logLine struct {
	level int
	text  string
}

// maxHeldLines is how many lines a run with a time budget may log before it counts as over budget.
const maxHeldLines = 256

// log emits a line. A run with a time budget may be restarted, so its lines are buffered until it completes.
func (st *state) log(line logLine) {
	switch {
	case st.loading != nil:
		if log := st.library.log; log != nil { // nil when the body is rerun for a new state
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

// logHeld emits the buffered lines, or discards them if the run exceeded its budget or is speculative.
func (st *state) logHeld() {
	if r := st.request; r.Speculative != nil && *r.Speculative {
		r.OverBudget = true
	}
	if !st.request.OverBudget {
		for _, line := range st.held {
			st.engine.options.Log(line.level, line.text)
		}
	}
	st.held = nil
}
