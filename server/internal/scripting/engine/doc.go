// Package engine runs Lua scripts and function libraries as Redis 7.2 does. It must not access keys or the network: a
// script's commands go to a [Caller].
//
// An [Engine] caches compiled scripts, and runs them on a bounded pool of Lua states. Runs are isolated, and share only
// immutable data. A library has its own states, which keep its variables between calls (pool.go). Memory, time and
// reply size are limited: see [Options] and [Request].
package engine
