// Package admin has the commands that are about connections, the node and the cluster rather than about data: HELLO,
// CLIENT, INFO, CONFIG, CLUSTER, COMMAND, DEBUG, SLOWLOG, LATENCY, MEMORY and the like.
//
// Handlers reach the node only through [Node] and [Scope], and never write to the keyspace. A handler that may wait
// for an event loop or for another node belongs to a Slow row, so that it runs on a worker.
package admin

import (
	"slices"
	"strings"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// Rows returns new rows for all commands of this package, for all.NewTable.
func Rows() []*command.Row {
	rows := slices.Concat(connRows(), serverRows(), persistenceRows(), syncRows(), clusterRows(), introspectRows())
	return append(rows, pubsubRow(), monitorRow(), aclRow())
}

// is reports whether an argument is the keyword word, in any case.
func is(arg []byte, word string) bool {
	return len(arg) == len(word) && strings.EqualFold(string(arg), word)
}

// writeName writes the name of a field, and returns the writer for its value.
func writeName(c *command.Ctx, name string) *resp.Writer {
	c.Out.BulkString(name)
	return &c.Out
}

// tokens returns a keyword parameter for each name.
func tokens(names ...string) (params []command.Param) {
	for _, name := range names {
		params = append(params, command.TokenParam(name, strings.ToUpper(name)))
	}
	return params
}
