package control

import (
	"io"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// TestServingHistory checks that only short gaps are merged, and that overflow never loses served time.
func TestServingHistory(t *testing.T) {
	t.Parallel()
	const s = time.Second
	var x servingHistory
	x.add(s, period{0, 1 * s})
	x.add(s, period{1900 * time.Millisecond, 3 * s}) // an election
	x.add(s, period{10 * s, 11 * s}, period{20 * s, 21 * s})
	if want := []period{{0, 3 * s}, {10 * s, 11 * s}, {20 * s, 21 * s}}; !slices.Equal(x.times, want) {
		t.Errorf("the periods are %v", x.times)
	}
	if got := flipPeriods(x.ago(30*s), 30*s); !slices.Equal(got, x.times) {
		t.Errorf("others understand %v", got)
	}
	for moment, want := range map[time.Duration]bool{0: true, 2 * s: true, 5 * s: false, 10 * s: true, 15 * s: false, 25 * s: false, 41 * s: true} {
		if x.at(moment, []period{{40 * s, 42 * s}}) != want {
			t.Errorf("at %v it served: %v", moment, !want)
		}
	}
	for i := range 2 * maxPeriods {
		from := time.Duration(100+10*i) * s
		x.add(s, period{from, from + s})
	}
	if len(x.times) != maxPeriods || !x.at(0, nil) || !x.at(20*s, nil) || x.at(1365*s, nil) {
		t.Errorf("there are %d periods, from %v on", len(x.times), x.times[0])
	}
}

// memoryStore is Raft's state in memory.
type memoryStore struct {
	*raft.InmemStore
	io.Closer
}

// snapshotAt is a store with one snapshot, or none if index is 0.
type snapshotAt struct {
	raft.SnapshotStore
	term, index uint64
}

func (s snapshotAt) List() ([]*raft.SnapshotMeta, error) {
	if s.index == 0 {
		return nil, nil
	}
	return []*raft.SnapshotMeta{{Term: s.term, Index: s.index}}, nil
}

// TestAppendNoop checks that the new entry follows both the log and the latest snapshot.
func TestAppendNoop(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		logged, logTerm uint64
		snaps           snapshotAt
		want, wantTerm  uint64
	}{
		{0, 0, snapshotAt{}, 1, 1},
		{7, 3, snapshotAt{}, 8, 3},
		{7, 3, snapshotAt{term: 3, index: 7}, 8, 3},
		{0, 0, snapshotAt{term: 4, index: 9}, 10, 4},
	} {
		store := memoryStore{InmemStore: raft.NewInmemStore()}
		if c.logged > 0 {
			if err := store.StoreLog(&raft.Log{Index: c.logged, Term: c.logTerm}); err != nil {
				t.Fatal(err)
			}
		}
		if err := appendNoop(store, c.snaps); err != nil {
			t.Fatal(err)
		}
		if last, err := store.LastIndex(); err != nil || last != c.want || entryAt(store, last).Term != c.wantTerm {
			t.Errorf("%+v: the last entry is %d, of term %d, %v", c, last, entryAt(store, last).Term, err)
		}
	}
}
