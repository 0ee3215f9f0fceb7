package control

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/ringcache/ringcache/internal/testenv"
	"github.com/ringcache/ringcache/ring"
)

// change makes changes of the map that mean nothing, enough for a snapshot.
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

// TestBackupsInTurn: directories that were copied one after the other, while the cluster changed, are a cluster again, with one map. The newest copy comes last:
// it knows of changes that the others have never heard of, and which have not been made.
func TestBackupsInTurn(t *testing.T) {
	plainly(t)
	virtually(t, func(t *testing.T) {
		nodes := form(t, 3)
		var backups []string
		for _, x := range nodes {
			x.stop()
			backups = append(backups, copyOf(t, x).dir)
			x.mustStart()
			ready(t, x)
			change(t, nodes, testenv.Raced(2*snapshotEvery, 3))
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
		settledAnew(t, nodes...)
		change(t, nodes, 3)
		oneMap(t, nodes...)
	})
}

// TestBackupOfTheVoter: of two nodes one votes. When it comes back as an older copy of itself, it goes through a term once more that the other one knows already:
// what that one has of it is not taken for what the leader has.
func TestBackupOfTheVoter(t *testing.T) {
	virtually(t, func(t *testing.T) {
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
		settledAnew(t, nodes...)
		change(t, nodes, 3)
		oneMap(t, nodes...)
	})
}

// oneMap waits until all nodes have the same map, and the same entries in Raft's log.
func oneMap(t *testing.T, nodes ...*testNode) {
	t.Helper()
	defer tell(t, nodes...)
	wait(t, "one map and one log everywhere", func() bool {
		startAnew(t, nodes...)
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

// sameLog reports whether two logs end alike, and have the same entries as far as both go back.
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

// TestBeginnings: a log tells which entry its last term began with, and another one whether it has another leader's instead.
func TestBeginnings(t *testing.T) {
	began := time.Unix(1, 0)
	log := func(from uint64, terms ...uint64) raft.LogStore {
		s := raft.NewInmemStore()
		began = began.Add(time.Second) // each has leaders of its own
		for k, term := range terms {
			at := from + uint64(k)
			if err := s.StoreLog(&raft.Log{Index: at, Term: term, AppendedAt: began.Add(time.Duration(at))}); err != nil {
				t.Fatal(err)
			}
		}
		return s
	}
	a := log(1, 1, 2, 2, 2, 3, 3, 3)
	if got := lastBeginning(a); got == nil || got.Index != 5 || got.Term != 3 || got.isForeign(a) {
		t.Fatalf("term 3 began with entry 5, it says %+v", got)
	}
	if got := lastBeginning(log(4, 3, 3)); got == nil || got.Index != 4 {
		t.Errorf("the log goes back to entry 4, it says %+v", got)
	}
	if got := lastBeginning(log(1)); got != nil || got.isForeign(a) {
		t.Errorf("an empty log says %+v", got)
	}
	for name, c := range map[string]struct {
		log     raft.LogStore
		foreign bool
	}{
		"another leader of term 3":   {log(1, 1, 2, 2, 2, 3), true},
		"a later term":               {log(1, 1, 2, 2, 2, 4), false}, // Raft sees to that
		"a log that is shorter":      {log(1, 1, 2, 2), false},
		"a log that begins later on": {log(6, 3, 3), false},
	} {
		if got := lastBeginning(a).isForeign(c.log); got != c.foreign {
			t.Errorf("%s: foreign %v", name, got)
		}
	}
}

// settledAnew is settled where nodes have come back as older copies of themselves. One that knows more than the others may have to start anew then, or a
// moment later: it can get its map and its lease from the leader before Raft sends it anything.
func settledAnew(t *testing.T, nodes ...*testNode) {
	t.Helper()
	defer tell(t, nodes...)
	wait(t, "one map, leases and voters everywhere, with copies", func() bool {
		startAnew(t, nodes...)
		return areSettled(nodes...)
	})
}

// startAnew starts those nodes once more that can't go on otherwise, as cached does.
func startAnew(t *testing.T, nodes ...*testNode) {
	t.Helper()
	for _, x := range nodes {
		if errors.Is(x.node.Err(), ErrStartAnew) {
			t.Logf("a node that knows more than the others starts anew")
			x.stop()
			x.mustStart()
		}
	}
}

// TestMapTakenBack: a node that lives starts anew when changes are taken out of its log that its map has already.
func TestMapTakenBack(t *testing.T) {
	virtually(t, func(t *testing.T) {
		x := newTestNode(t).mustStart()
		ready(t, x)
		change(t, []*testNode{x}, 3)
		disk := x.node.cons.Load().disk
		last, err := disk.LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		wait(t, "the map to have the last entry", func() bool { return disk.inMap() >= last })
		if err := disk.DeleteRange(last, last); err != nil {
			t.Fatal(err)
		}
		if err := x.node.Err(); !errors.Is(err, ErrStartAnew) {
			t.Fatalf("the node goes on by the map that it has: %v", err)
		}
	})
}
