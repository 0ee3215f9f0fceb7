package longscript

import (
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/server/internal/command"
)

// Scripts in a group commit.
//
// A member of a txn.Group runs only inline, so it is too short for SCRIPT KILL or BUSY, and holds nothing that End must
// release. If it needs a goroutine or a rollback, or publishes, it asks for its eviction, and then runs alone.
//
// An eviction may roll back the whole group. So each run is rated, also one that is alone, and a script that is often
// unsuitable stays out of groups. An unsuitable run adds evictionPenalty to the script's penalty, and another takes 1.
const (
	evictionPenalty = 4
	soloPenalty     = 3 * evictionPenalty // from which it runs alone; on a busy machine, some runs are merely preempted
	maxPenalty      = 2 * soloPenalty
)

// MayShare reports whether the script is likely to succeed as a member of a txn.Group.
func (w *Work) MayShare() bool {
	return !w.plain && w.script != nil && w.script.GroupPenalty.Load() < soloPenalty
}

// BeginShared is Begin for a member of a txn.Group.
func (w *Work) BeginShared() {
	a := w.newAttempt(w.MayShare())
	if a.shared = true; !a.inline {
		a.rated = true
		return
	}
	a.withholds = w.row.Has(command.Write) && !w.script.OnlyRead.Load()
}

// membership is what an attempt knows about group commits.
type membership struct {
	shared bool // the attempt is a member of a txn.Group
	rated  bool
	// withholds makes its steps speculative, so that a rerun of the group does not count them twice. Such steps need
	// prepare records, so a script that only reads does without.
	withholds bool
}

// admit reports whether an inline run may make a call.
func (a *attempt) admit(c *call) bool {
	if c.Row.Has(command.PubSub) { // one commit does not order the messages of different channels
		a.rate(evictionPenalty)
		return !a.shared
	}
	a.withholds = a.withholds || a.shared && c.Row.Has(command.Write)
	return true
}

// rate adds to the script's penalty, once per attempt. Only the driver calls it.
func (a *attempt) rate(penalty int32) {
	if s := a.w.script; s != nil && !a.rated {
		a.rated = true
		s.GroupPenalty.Store(min(max(s.GroupPenalty.Load()+penalty, 0), maxPenalty))
	}
}

// restart ends an attempt that has assumed wrongly. Unless it has guessed, the next one needs a goroutine.
func (a *attempt) restart() []txn.Step {
	if a.w.plain, a.w.guessedWrong = !a.batch.guesses, true; a.w.plain && a.shared {
		a.rate(evictionPenalty)
		a.wrong = false
		a.abort(nil)
		return nil
	}
	return txn.Restart
}
