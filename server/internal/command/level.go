package command

import (
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
)

// New commands in a rolling upgrade.
//
// Row.Needs says which protocol level a call needs. It is checked only where a call enters the cluster: in the client's
// session, and in the script that makes the call. Primaries, participants and replicas trust that check, because they
// may learn a higher level later than the node that made it.
//
// A call that needs no level must only cause effects and values that every release understands.

// Always is the Row.Needs of a command that was added at level.
func Always(level int) func(args [][]byte) int { return func([][]byte) int { return level } }

// If is the Row.Needs of a command that gained some calls at level. isNew must be false for all calls that older nodes
// accept.
func If(level int, isNew func(args [][]byte) bool) func(args [][]byte) int {
	return func(args [][]byte) int {
		if isNew(args) {
			return level
		}
		return 0
	}
}

// IfOption is the Row.Needs of a command that gained options at level. The words are in lower case. No older call may
// have user data at position from or later.
func IfOption(level, from int, words ...string) func(args [][]byte) int {
	return If(level, func(args [][]byte) bool {
		return slices.ContainsFunc(args[min(from, len(args)):], func(arg []byte) bool {
			return slices.ContainsFunc(words, func(word string) bool { return is(arg, word) })
		})
	})
}

// RunsAt reports whether a cluster at that protocol level can run the call, which has passed the arity check.
func (r *Row) RunsAt(level int, args [][]byte) bool {
	return r.Needs == nil || level >= feature.Current || r.Needs(args) <= level
}

// UpgradeError returns the error text for a call that [Row.RunsAt] has refused.
func (r *Row) UpgradeError() string {
	return "ERR this '" + r.fullName + "' command is unavailable until all nodes are upgraded"
}
