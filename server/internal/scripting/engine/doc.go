// Package engine runs Lua scripts and function libraries as Redis 7.2 does. It knows no keys and no network: what a script
// calls goes to the [Caller] of its run.
//
// An [Engine] compiles each script once, and runs as many at a time as it has states. A script sees nothing of an
// earlier run, and what all runs share never changes. A library has Lua states of its own, which keep its variables
// from call to call (pool.go). Memory, time and the size of the reply are limited: see [Options].
package engine
