package replicator

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Loader restores a node's slots from records, on several goroutines. The replicator must have no map and no recorder.
type Loader struct {
	ks      *store.Keyspace
	workers []*loadTarget
}

// loadTarget applies every effect at once. A loader blocks no event loop, so it needs no backlog.
type loadTarget struct {
	*target
	loader *replication.Loader
	failed map[uint16]error
}

// NewLoader returns a loader with that many workers. wants selects the slots to load; nil means all.
func (rep *Replicator) NewLoader(workers int, wants func(slot uint16) bool) *Loader {
	l := &Loader{ks: rep.host.Keyspace}
	for i := range workers {
		t := &loadTarget{target: newTarget(rep), failed: map[uint16]error{}}
		t.loader = replication.NewLoader(replication.LoaderOptions{
			Target:    struct{ replication.Target }{t}, // hides QueueRecord
			Positions: &rep.positions, Dedup: &rep.dedup,
			Wants: func(slot uint16) bool { // adjacent shards, since the state of adjacent slots shares cache lines
				return int(slot%store.Shards)*workers/store.Shards == i && (wants == nil || wants(slot))
			},
		})
		l.workers = append(l.workers, t)
	}
	return l
}

// Load applies whole records. After an error, only Finish may follow.
func (l *Loader) Load(records []byte) error {
	var wg sync.WaitGroup
	errs := make([]error, len(l.workers))
	for i, t := range l.workers {
		t.ctx.Now = time.Now().UnixMilli()
		wg.Go(func() { errs[i] = t.loader.Load(records) })
	}
	wg.Wait()
	for l.ks.ReleaseSlice(time.Second) { // nothing else frees the collections that the records delete
	}
	return cmp.Or(errs...)
}

// Finish empties the incomplete slots. Its error counts those whose records could not be applied.
func (l *Loader) Finish() error {
	for _, t := range l.workers {
		t.loader.Finish()
	}
	return l.failure()
}

// FinishAlone is Finish for a single worker that has all slots. It also decides the transactions in doubt.
func (l *Loader) FinishAlone() error {
	l.workers[0].loader.Finish()
	l.workers[0].loader.DecideAlone()
	return l.failure()
}

func (l *Loader) failure() error {
	failed, example := 0, error(nil)
	for _, t := range l.workers {
		for slot, why := range t.failed {
			failed, example = failed+1, fmt.Errorf("slot %d: %w", slot, why)
		}
	}
	if failed == 0 {
		return nil
	}
	return fmt.Errorf("%d slots could not be loaded, for example %w", failed, example)
}

func (t *loadTarget) Clear(slot uint16) { t.rep.discard(slot) }

func (*loadTarget) Check(uint16, [][]byte) error { return nil }

func (t *loadTarget) Apply(slot uint16, db int, args [][]byte, filling bool) error {
	return t.applyNow(slot, db, args, filling)
}

func (t *loadTarget) ApplyLate(slot uint16, db int, args [][]byte) error {
	return t.applyNow(slot, db, args, false)
}

func (t *loadTarget) FinishSync(slot uint16) error {
	delete(t.failed, slot) // an earlier copy has been replaced
	return t.rep.gaps.finish(slot)
}

func (t *loadTarget) Diverged(slot uint16, why error) { t.failed[slot] = why }

// SlotOffer returns the version of this node's copy of a slot.
func (rep *Replicator) SlotOffer(slot uint16) control.SlotOffer {
	rep.host.Keyspace.LockSlot(slot)
	defer rep.host.Keyspace.UnlockSlot(slot)
	at := rep.positions.Get(slot)
	if at.Partial() {
		return control.SlotOffer{}
	}
	return control.SlotOffer{Whole: true, Term: max(at.Term, rep.positions.ResetTerm(slot)), Seq: at.Seq}
}
