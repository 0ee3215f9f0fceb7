package engine

import (
	"time"

	"github.com/ringcache/ringcache/server/script/lua"
)

// osFunctions is the library os, of which Redis offers only clock.
var osFunctions = map[string]func(*lua.Call) lua.Value{"clock": osClock}

var processStart = time.Now()

// osClock returns the seconds since the process started. Scripts time themselves with it, so the CPU time that Redis
// returns would not do: here that includes all other threads.
func osClock(*lua.Call) lua.Value {
	return lua.Number(float64(time.Since(processStart).Microseconds()) / 1e6)
}
