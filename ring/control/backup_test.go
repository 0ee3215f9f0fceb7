package control

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/ring"
)

// change commits the given number of irrelevant map changes.
func change(t *testing.T, nodes []*testNode, times int) {
	t.Helper()
	id := nodes[0].node.Self()
	for k := range times {
		wait(t, "a change of the map", func() bool {
			l := leading(nodes...)
			if l == nil {
				return false
			}
			m := l.node.Map()
			n := m.Node(m.IndexOf(id))
			_, err := l.node.Propose(context.Background(), ring.UpdateNode{ID: id, Addr: n.Addr, Bus: n.Bus, Weight: n.Weight, Zone: string(rune('a' + k%20))})
			return err == nil
		})
	}
}

// TestRestoreStaggeredBackups checks that backups taken at different times converge on one map. The newest starts last,
// with changes that the restored cluster never committed.
func TestRestoreStaggeredBackups(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or so")
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 3)
		var backups []string
		for _, x := range nodes {
			x.stop()
			backups = append(backups, copyOf(t, x).dir)
			x.mustStart()
			ready(t, x)
			change(t, nodes, testenv.ShortUnderRace(2*snapshotEvery, 3))
		}
		for _, x := range nodes {
			x.stop()
		}
		for i, x := range nodes {
			x.dir = backups[i]
		}
		for _, x := range nodes[:2] {
			x.mustStart()
		}
		ready(t, nodes[:2]...)
		change(t, nodes[:2], 3)
		nodes[2].mustStart()
		settledAfterRestore(t, nodes...)
		change(t, nodes, 3)
		oneMap(t, nodes...)
	})
}

// TestBackupOfTheVoter restores the sole voter of two nodes, which then reuses a term. The other node must not mistake
// its own entries of that term for the leader's.
func TestBackupOfTheVoter(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		nodes := form(t, 2)
		x := nodes[0]
		x.kill()
		backup := copyOf(t, x).dir
		x.mustStart()
		ready(t, x)
		settled(t, nodes...)
		change(t, nodes, 5)
		settled(t, nodes...)
		x.kill()
		wait(t, "the end of the other one's lease", func() bool { return !nodes[1].leased() })
		x.dir = backup
		x.mustStart()
		change(t, nodes[:1], 3)
		settledAfterRestore(t, nodes...)
		change(t, nodes, 3)
		oneMap(t, nodes...)
	})
}

// oneMap waits until all nodes have the same map, and the same entries in Raft's log.
func oneMap(t *testing.T, nodes ...*testNode) {
	t.Helper()
	defer logState(t, nodes...)
	wait(t, "one map and one log everywhere", func() bool {
		restartDiverged(t, nodes...)
		first, log := nodes[0].node.Map(), nodes[0].node.cons.Load().disk
		b, err := first.MarshalBinary()
		for _, x := range nodes[1:] {
			b2, err2 := x.node.Map().MarshalBinary()
			if err != nil || err2 != nil || !bytes.Equal(b, b2) || !sameLog(t, log, x.node.cons.Load().disk) {
				return false
			}
		}
		return areSettled(nodes...)
	})
}

// sameLog reports whether two logs have the same last index and agree wherever they overlap.
func sameLog(t *testing.T, a, b raft.LogStore) bool {
	t.Helper()
	firstA, err := a.FirstIndex()
	firstB, err2 := b.FirstIndex()
	lastA, err3 := a.LastIndex()
	lastB, err4 := b.LastIndex()
	if err := errors.Join(err, err2, err3, err4); err != nil {
		t.Fatal(err)
	}
	same := lastA == lastB
	for at := max(firstA, firstB); same && at <= lastA; at++ {
		same = entryAt(a, at) == entryAt(b, at)
	}
	return same
}

// TestTermStart checks lastTermStart and termStart.divergesFrom.
func TestTermStart(t *testing.T) {
	began := time.Unix(1, 0)
	log := func(from uint64, terms ...uint64) raft.LogStore {
		s := raft.NewInmemStore()
		began = began.Add(time.Second) // each log has different leaders
		for k, term := range terms {
			at := from + uint64(k)
			if err := s.StoreLog(&raft.Log{Index: at, Term: term, AppendedAt: began.Add(time.Duration(at))}); err != nil {
				t.Fatal(err)
			}
		}
		return s
	}
	a := log(1, 1, 2, 2, 2, 3, 3, 3)
	if got := lastTermStart(a); got == nil || got.Index != 5 || got.Term != 3 || got.divergesFrom(a) {
		t.Fatalf("term 3 began with entry 5, it says %+v", got)
	}
	if got := lastTermStart(log(4, 3, 3)); got == nil || got.Index != 4 {
		t.Errorf("the log goes back to entry 4, it says %+v", got)
	}
	if got := lastTermStart(log(1)); got != nil || got.divergesFrom(a) {
		t.Errorf("an empty log says %+v", got)
	}
	for name, c := range map[string]struct {
		log     raft.LogStore
		foreign bool
	}{
		"another leader of term 3":   {log(1, 1, 2, 2, 2, 3), true},
		"a later term":               {log(1, 1, 2, 2, 2, 4), false}, // Raft handles this case
		"a log that is shorter":      {log(1, 1, 2, 2), false},
		"a log that begins later on": {log(6, 3, 3), false},
	} {
		if got := lastTermStart(a).divergesFrom(c.log); got != c.foreign {
			t.Errorf("%s: foreign %v", name, got)
		}
	}
}

// settledAfterRestore is like settled, but restarts diverged nodes. Divergence may surface late, because a node can get
// a map and a lease before Raft sends it any entries.
func settledAfterRestore(t *testing.T, nodes ...*testNode) {
	t.Helper()
	defer logState(t, nodes...)
	wait(t, "one map, leases and voters everywhere, with copies", func() bool {
		restartDiverged(t, nodes...)
		return areSettled(nodes...)
	})
}

// restartDiverged restarts the nodes that failed with ErrRestartRequired, as cached does.
func restartDiverged(t *testing.T, nodes ...*testNode) {
	t.Helper()
	for _, x := range nodes {
		if errors.Is(x.node.Err(), ErrRestartRequired) {
			t.Logf("a node that knows more than the others restarts")
			x.stop()
			x.mustStart()
		}
	}
}

// TestTruncatingAppliedEntries checks that a running node requires a restart when applied entries are truncated.
func TestTruncatingAppliedEntries(t *testing.T) {
	runVirtual(t, func(t *testing.T) {
		x := newTestNode(t).mustStart()
		ready(t, x)
		change(t, []*testNode{x}, 3)
		disk := x.node.cons.Load().disk
		last, err := disk.LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		wait(t, "the map to have the last entry", func() bool { return disk.appliedIndex() >= last })
		if err := disk.DeleteRange(last, last); err != nil {
			t.Fatal(err)
		}
		if err := x.node.Err(); !errors.Is(err, ErrRestartRequired) {
			t.Fatalf("the node goes on by the map that it has: %v", err)
		}
	})
}
