package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/storage/journal"
)

// ErrDamaged is wrapped by the warnings about damage in a journal.
var ErrDamaged = journal.ErrDamaged

// Journals reads the keys in the journals of one cluster, without its nodes or its map.
type Journals struct {
	// Dirs are data directories, or directories of journals.
	Dirs []string
	// Alone says that Dirs has the one journal of a node without peers, which decides the outcome of its transactions.
	Alone bool
	// SpoolDir is as in [Keyspace].
	SpoolDir string
	// Warn reports that writes may be missing. If it returns an error, Dump stops with that.
	Warn func(error) error
}

// Dump is [Keyspace.Dump] for the newest copy of each slot. It holds the keys of one journal at a time.
func (j *Journals) Dump(ctx context.Context, now int64, emit func(Key) error) error {
	k := New()
	k.SpoolDir = j.SpoolDir
	defer k.Close()
	chosen, err := j.chooseCopies(ctx, k)
	if err != nil {
		return err
	}
	inDoubt := 0
	for i, dir := range j.Dirs {
		if len(j.Dirs) > 1 { // otherwise it is still loaded
			if _, err := j.load(ctx, k, dir, &chosen[i]); err != nil {
				return err
			}
		}
		for slot := range chosen[i].All() {
			if k.rep.Log().Unready(slot) {
				inDoubt++
			}
		}
		if err := k.Dump(now, emit); err != nil {
			return err
		}
	}
	if inDoubt > 0 {
		return j.Warn(fmt.Errorf("%d slots end in a transaction without an outcome: they lack its writes, which other slots may have", inDoubt))
	}
	return nil
}

// chooseCopies returns, for each journal, the slots of which it has the newest whole copy.
func (j *Journals) chooseCopies(ctx context.Context, k *Keyspace) ([]slots.Set, error) {
	type version struct {
		whole, intact bool
		term, seq     uint64
		journal       int
	}
	var every slots.Set
	for slot := range uint16(slots.Count) {
		every.Set(slot, true)
	}
	newest := make([]version, slots.Count)
	for i, dir := range j.Dirs {
		damage, err := j.load(ctx, k, dir, &every)
		if err == nil && damage != nil {
			err = j.Warn(fmt.Errorf("%s: %w", dir, damage))
		}
		if err != nil {
			return nil, err
		}
		for slot := range every.All() {
			o, best := k.rep.SlotOffer(slot), &newest[slot]
			order := cmp.Or(cmp.Compare(o.Term, best.term), cmp.Compare(o.Seq, best.seq))
			if better := order > 0 || order == 0 && !best.intact; o.Whole && better {
				*best = version{whole: true, intact: damage == nil, term: o.Term, seq: o.Seq, journal: i}
			}
		}
	}
	chosen, missing := make([]slots.Set, len(j.Dirs)), 0
	for slot, best := range newest {
		if chosen[best.journal].Set(uint16(slot), best.whole); !best.whole {
			missing++
		}
	}
	if missing > 0 {
		return chosen, j.Warn(fmt.Errorf("%d slots have no whole copy, and are left out", missing))
	}
	return chosen, nil
}

// load replaces the keys with the wanted slots of a journal. Those that it lacks a part of stay empty.
func (j *Journals) load(ctx context.Context, k *Keyspace, dir string, wanted *slots.Set) (damage, err error) {
	k.Reset([]slots.Set{*wanted})
	apply := func(records []byte) error { return cmp.Or(ctx.Err(), k.Load(0, records)) }
	if damage, err = journal.Salvage(journal.Dir(dir), apply); errors.Is(err, journal.ErrNoJournal) {
		damage, err = journal.Salvage(journal.Dir(filepath.Join(dir, journal.DirName)), apply)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	finish := k.loaders[0].Finish
	if j.Alone {
		finish = k.loaders[0].FinishAlone
	}
	if failed := finish(); failed != nil && damage == nil {
		damage = fmt.Errorf("%w: %w", ErrDamaged, failed)
	}
	return damage, nil
}
