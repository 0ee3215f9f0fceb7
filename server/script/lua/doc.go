// Package lua is a Lua 5.1 interpreter for untrusted scripts.
//
// Scripts compile to Go closures (see compile.go). Calls do not allocate, numbers are not boxed, and local variables
// live in an array in the call frame. A run is one execution of a script on a [State].
//
// Every run is bounded. All allocations are charged against a memory limit (see memory.go), and loops, calls and
// library functions check whether the run was stopped. Scripts get no files, modules, debug library or bytecode.
//
// Observable behavior must match PUC-Rio Lua 5.1, including error messages, table iteration order and the result of #.
package lua
