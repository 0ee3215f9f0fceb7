package admin

import (
	"encoding/json"

	"github.com/ringcache/ringcache/server/internal/command"
)

// The functions of this file implement Row.Action. They run on an event loop.

// maxActionArg limits the bytes of an argument that are copied or parsed on the event loop.
const maxActionArg = 1024

// nodeAction is for subcommands whose argument is a node ID.
func nodeAction(name string) func([][]byte) command.Action {
	return func(args [][]byte) command.Action {
		return command.Action{Name: name, Node: string(args[2][:min(len(args[2]), maxActionArg)])}
	}
}

func rebalanceAction(args [][]byte) command.Action {
	switch {
	case is(args[2], "start"):
		return command.Action{Name: "rebalance", ArgsAt: 3}
	case is(args[2], "cancel"):
		return command.Action{Name: "rebalance-cancel"}
	}
	return command.Action{}
}

func recoverAction(args [][]byte) command.Action {
	if is(args[2], "start") {
		return command.Action{Name: "recover", ArgsAt: 3}
	}
	return command.Action{}
}

// viewAction recognizes the start of a scan for big keys. A query that is too long to parse here counts as one.
func viewAction(args [][]byte) command.Action {
	var q struct {
		Start bool `json:"start"`
	}
	if len(args) == 4 && string(args[2]) == "bigkeys" && (len(args[3]) > maxActionArg || json.Unmarshal(args[3], &q) == nil && q.Start) {
		return command.Action{Name: "bigkeys"}
	}
	return command.Action{}
}

// clusterAdminAction recognizes FORGET, the only action that CLUSTER ADMIN runs.
func clusterAdminAction(args [][]byte) command.Action {
	if len(args) == 4 && is(args[2], "forget") {
		return nodeAction("remove")(args[1:])
	}
	return command.Action{}
}

func shutdownAction(args [][]byte) command.Action {
	o, ok := parseShutdown(args)
	mayFail := o.save && !o.force
	return command.Action{Name: "shutdown", ArgsAt: 1, NoReply: ok && !o.abort && !mayFail}
}
