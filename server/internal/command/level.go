package command

import (
	"slices"

	"github.com/ringcache/ringcache/internal/feature"
)

// New commands in a rolling upgrade.
//
// Row.Needs says which protocol level a call needs. The client's session or the calling script checks it, so that the
// call never reaches an older node. The primary checks it again, because an older node forwards any options of a
// command that it knows. Effects and generated commands are not checked: their node may learn a higher level later
// than the node that made them.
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
			return slices.ContainsFunc(words, func(word string) bool { return IsWord(arg, word) })
		})
	})
}

// RunsAt reports whether a cluster at that protocol level can run the call, which has passed the arity check.
func (r *Row) RunsAt(level int, args [][]byte) bool {
	return r.Needs == nil || level >= feature.Current || r.Needs(args) <= level
}

// refuseTooNew replies with an error if some node may be unable to apply the call, or any command of a transaction.
func (c *Ctx) refuseTooNew(row *Row) bool {
	if c.Node == nil || c.eff.generated {
		return false
	}
	level := c.Node.Level()
	if level >= feature.Current {
		return false
	}
	if !row.RunsAt(level, c.Args) {
		c.Out.Error(row.UpgradeError())
		return true
	}
	for p := readPlan(c.Args); row.IsTransaction() && p.next(); {
		if queued := c.Table.plannedRow(&p); !p.watched() && !p.generated() && !queued.RunsAt(level, p.args) {
			replyRefusal(c, row, queued.UpgradeError())
			return true
		}
	}
	return false
}

// UpgradeError returns the error text for a call that [Row.RunsAt] has refused.
func (r *Row) UpgradeError() string {
	return "ERR this '" + r.fullName + "' command is unavailable until all nodes are upgraded and preserve-downgrade is off"
}

// HasOption reports whether word is among the options, other than as the value of the option withText.
func HasOption(options [][]byte, word, withText string) bool {
	for i := 0; i < len(options); i++ {
		if IsWord(options[i], word) {
			return true
		}
		if IsWord(options[i], withText) {
			i++
		}
	}
	return false
}
