// Command cached is a node of a ringcache cluster; `cached local` runs a whole cluster of child nodes on this machine.
//
// Exit codes: 0 done, 1 refused or failed, with one line on standard error that says why, 2 usage.
package main

import "github.com/ringcache/ringcache/server"

// version is set by the build.
var version = "dev"

func main() { server.Main(version) }
