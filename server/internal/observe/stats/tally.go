package stats

import (
	"math/rand/v2"
	"time"

	"github.com/ringcache/ringcache/server/internal/command"
)

// Tally collects the load of commands that may run off the event loops, until a loop adds it to its [Counters]. The
// zero value is empty.
type Tally struct {
	commands int64
	charges  []slotCharge
	sampled  []sampledKey
}

type sampledKey struct {
	name string
	db   int
}

// Empty reports whether no command has been recorded.
func (t *Tally) Empty() bool { return t.commands == 0 }

// Record adds a member of a batch, whose slots must be distinct, with its reply bytes and run time.
func (t *Tally) Record(m *command.BatchMember, db, out int, took time.Duration) {
	t.commands++
	n := len(m.Slots)
	for _, slot := range m.Slots {
		t.charges = append(t.charges, slotCharge{slot, clip(len(m.Raw) / n), clip(out / n), clip(int(took) / n)})
	}
	if rand.IntN(hotEvery) == 0 {
		pos, _ := m.Row.KeyPositions(m.Args, nil) // the keys of a member are valid
		for _, i := range pos {
			t.sampled = append(t.sampled, sampledKey{string(m.Args[i]), db})
		}
	}
}

// AddTally counts the commands of t, and empties it.
func (u *Counters) AddTally(t *Tally) {
	u.Count[Executed] += t.commands
	for _, e := range t.charges {
		u.slots.charge(e)
	}
	for _, key := range t.sampled {
		u.hot.count([]byte(key.name), key.db)
	}
	*t = Tally{charges: t.charges[:0]}
}
