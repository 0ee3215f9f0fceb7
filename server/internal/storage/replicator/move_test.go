package replicator

import (
	"fmt"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// A collection that keeps changing its database is still copied once, and never sent as a whole.
func TestMovedCollectionsAreCopiedOnce(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	for seed := range testenv.Seeds(t, testenv.Iterations(150, 4)) {
		for kind := range busyWrites {
			t.Run(fmt.Sprint(kind, " ", seed), func(t *testing.T) {
				m := newBusyModel(t, seed, kind)
				starts, longest := m.copyAll(func() {
					for range m.rng.IntN(4) {
						m.change()
						m.moveCollection()
					}
				})
				if starts > 2 || longest > 100<<10 {
					t.Errorf("%d copies have started, and one step had %d bytes", starts, longest)
				}
			})
		}
	}
}

// moveCollection may move the collection, and selects the database that has it.
func (m *busyModel) moveCollection() {
	const databases = 3
	line := fmt.Sprint("MOVE ", m.key(), " ", m.rng.IntN(databases))
	switch p := m.rng.IntN(6); {
	case p == 0 && m.open == nil:
		m.rollBack(line)
	case p < 3 && (m.open == nil || !m.prepared):
		m.runf("%s", line)
	}
	for i := 0; i < databases && !m.item(m.from, m.key()).Exists(); i++ {
		m.ctx.DB = (m.ctx.DB + 1) % databases
	}
}

// A copy ends although MOVE keeps replacing the collection with a new one.
func TestCopiesOutrunMoves(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	m := &busyModel{journalModel: newJournalModel(t, 1)}
	for range busyElements {
		m.runf("%s", m.expand(busyWrites["set"][0]))
	}
	m.copyAll(func() {
		m.runf("SUNIONSTORE a a")
		m.runf("MOVE a %d", 1-m.ctx.DB)
		m.ctx.DB = 1 - m.ctx.DB
	})
}

// Moves among all other writes, which also reuse the source and the destination.
func TestJournalMatchesMemoryWithMoves(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine does it all")
	keys := []string{"list", "set", "zset", "hash", "stream", "string"}
	for seed := range testenv.Seeds(t, testenv.Iterations(100, 1)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			m := newJournalModel(t, seed)
			for range 2000 {
				if m.step(); m.rng.IntN(10) > 0 || m.open != nil && m.prepared {
					continue
				}
				key := keys[m.rng.IntN(len(keys))]
				if m.ctx.DB = m.rng.IntN(3); key == "string" {
					m.runf("SETRANGE string 99999 %d", m.rng.IntN(10))
				}
				if m.runf("MOVE %s %d", key, m.rng.IntN(3)); m.rng.IntN(4) == 0 {
					m.runf("DEL %s", key)
				}
			}
			for m.open != nil {
				m.moveTxn()
			}
			(&busyModel{journalModel: m}).copyAll(func() {})
		})
	}
}

func TestMoveTriggersWatchInBothDatabases(t *testing.T) {
	for db, want := range []bool{false, false, true} {
		w := newSyncPair(t)
		w.mustRun("SETRANGE k 99999 x")
		r := w.from.host.Keyspace.Ref(w.slot, db, []byte("k"))
		mark := w.from.Mark(r)
		w.mustRun("MOVE k 1")
		if got := w.from.Unchanged(r, mark); got != want {
			t.Errorf("database %d: unchanged is %v", db, got)
		}
	}
}
