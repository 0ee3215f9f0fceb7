package store

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// splicer changes one opaque value and its model at random.
type splicer struct {
	t     *testing.T
	rnd   *rand.Rand
	ks    *Keyspace
	r     Ref
	model []byte
}

func (s *splicer) item() Item { return s.ks.Lookup(s.r, now, 0) }

func (s *splicer) length() int { return s.rnd.IntN(1 << s.rnd.IntN(17)) }

func (s *splicer) noise(n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{byte(s.rnd.Uint32())}).Read(b)
	return b
}

func (s *splicer) change() {
	from := s.rnd.IntN(len(s.model) + 1)
	to := min(len(s.model), from+s.length())
	with := s.noise(s.length())
	switch n := s.rnd.IntN(40); {
	case n == 0:
		s.model = with
		s.ks.SetOpaque(s.r, s.item(), FirstOpaque, with, 0, now)
		return
	case n == 1:
		s.ks.SetExpire(s.r, s.item(), now+1000)
	case n < 15:
		with = s.noise(to - from)
	}
	_, gap := s.ks.Splice(s.r, s.item(), from, to, len(with))
	if len(with) == to-from && !bytes.Equal(gap, s.model[from:to]) {
		s.t.Fatal("an edit does not start with the old bytes")
	}
	copy(gap, with)
	s.model = slices.Concat(s.model[:from], with, s.model[to:])
}

func (s *splicer) check(after string) {
	if it := s.item(); it.Type() != FirstOpaque || !bytes.Equal(it.Value(), s.model) {
		s.t.Fatalf("the value differs after %s: %d bytes, want %d", after, it.Len(), len(s.model))
	}
}

func TestSpliceAndRollback(t *testing.T) {
	for _, keyLen := range []int{1, 300, maxBlock + 1} {
		ks := newKeyspace(Options{Hash: goodHash, Poison: true})
		s := &splicer{t: t, rnd: rand.New(rand.NewPCG(testenv.Seed(t), uint64(keyLen))), ks: ks, r: ks.Ref(3, 0, make([]byte, keyLen))}
		ks.LockSlot(3)
		ks.SetOpaque(s.r, Item{}, FirstOpaque, nil, 0, now)
		for range 200 {
			s.change()
			before, undo, id := s.model, new(UndoLog), s.item().Identity()
			undo.Record(ks, s.r)
			ks.SetUndoLog(ks.SetOf(3), undo)
			for range s.rnd.IntN(30) {
				s.change()
				s.check("a splice")
			}
			if ks.SetUndoLog(ks.SetOf(3), nil); s.rnd.IntN(3) == 0 {
				undo.Discard(3)
			} else {
				undo.Rollback(3, now)
				s.model = before
				if keyLen < maxBlock && s.item().Identity() != id { // a longer key's value is saved as a copy
					t.Fatal("the rollback has changed the value's identity")
				}
			}
			if sh := ks.shardOf(3); len(sh.mu.identities) > 0 && (len(sh.mu.identities) > 1 || sh.identityOf(s.item().e) == nil) {
				t.Fatal("a freed block has an identity")
			}
			if s.check("a transaction"); undo.Bytes() != 0 {
				t.Fatalf("the undo log keeps %d bytes", undo.Bytes())
			}
		}
		ks.UnlockSlot(3)
		if err := ks.audit(); err != nil {
			t.Fatal(err)
		}
		ks.Close()
	}
}

func TestUndoOfSplicesIsBounded(t *testing.T) {
	const size = 1 << 20
	ks := newKeyspace(Options{Hash: goodHash})
	defer ks.Close()
	ks.LockSlot(3)
	defer ks.UnlockSlot(3)
	r, undo := ks.Ref(3, 0, []byte("k")), new(UndoLog)
	it := ks.SetOpaque(r, Item{}, FirstOpaque, make([]byte, size), 0, now)
	undo.Record(ks, r)
	ks.SetUndoLog(ks.SetOf(3), undo)
	if it, _ = ks.Splice(r, it, 5, 7, 1); undo.Bytes() > 200 {
		t.Errorf("one splice takes %d bytes of the undo log", undo.Bytes())
	}
	for i := range size / 2 {
		it, _ = ks.Splice(r, it, i, i+1, 1)
	}
	if undo.Bytes() > 2*size {
		t.Errorf("many splices take %d bytes of the undo log", undo.Bytes())
	}
	ks.SetUndoLog(ks.SetOf(3), nil)
	undo.Discard(3)
}

// SETRANGE and SETBIT grow an empty string, possibly while another client uploads a long one.
func TestEmptyStringGrowsBesideAStagedValue(t *testing.T) {
	ks := newKeyspace(Options{Hash: goodHash})
	defer ks.Close()
	defer ks.NewStagedValue(minStagedLen).Discard()
	ks.LockSlot(3)
	defer ks.UnlockSlot(3)
	r := ks.Ref(3, 0, []byte("k"))
	if _, val := ks.Resize(r, ks.Set(r, Item{}, nil, 0, now), minStagedLen, now); len(val) != minStagedLen {
		t.Errorf("the string has %d bytes", len(val))
	}
}
