package store

import (
	"sync"
	"time"
)

const (
	sweepInterval = 6 * time.Hour // several sweeps fit between maxDensityIdle and the wrap
	sweepStep     = 256           // keys per latch hold
)

// sweeper is the state of SweepSlice.
type sweeper struct {
	mu sync.Mutex // guards the fields below, and changes of the access mode; acquired before any latch
	sweepPosition
}

// sweepPosition is where a sweep continues. The zero value starts one at once.
type sweepPosition struct {
	ended    int64 // when the last sweep ended, unix ms; 0 during a sweep
	slot, db int
	hash     uint64
}

// SweepSlice rewrites access metadata for about budget, and reports whether work remains. With AccessDensity it clamps
// idle times every few hours, so that they never wrap. After a switch from there to AccessLRU it removes the counts. It
// covers replica data too, and emits no effect. The caller must hold no latch.
func (ks *Keyspace) SweepSlice(now int64, budget time.Duration) (more bool) {
	w := &ks.sweeper
	w.mu.Lock()
	defer w.mu.Unlock()
	if ks.accessMode.Load()&hasCounts == 0 || w.ended != 0 && max(now-w.ended, w.ended-now) < sweepInterval.Milliseconds() {
		return false
	}
	w.ended = 0
	mode := ks.AccessMode()
	rewrite := func(it Item) {
		switch idle, count := densityFields(it.e.access(), now); {
		case mode == AccessLRU:
			it.e.setAccess(lruAccess(idle, now))
		case densityAccess(idle, count, now) != it.e.access(): // too old, or in the future as after AccessLFU
			it.e.setAccess(densityAccess(idle, count, now))
		}
	}
	for start := time.Now(); w.step(ks, rewrite); {
		if time.Since(start) >= budget {
			return true
		}
	}
	w.sweepPosition = sweepPosition{ended: now}
	if mode == AccessLRU {
		ks.accessMode.Store(uint32(AccessLRU))
	}
	return false
}

// step calls fn for the next few keys. It returns false once there are none.
func (p *sweepPosition) step(ks *Keyspace, fn func(Item)) bool {
	if next := ks.NextNonEmpty(p.slot); next != p.slot {
		*p = sweepPosition{slot: next}
	}
	if p.slot == Slots {
		return false
	}
	slot := uint16(p.slot)
	ks.LockSlot(slot)
	defer ks.UnlockSlot(slot)
	for ; p.db < Databases; p.db, p.hash = p.db+1, 0 {
		var done bool
		if p.hash, done = ks.Walk(slot, p.db, p.hash, sweepStep, 0, fn); !done {
			return true
		}
	}
	*p = sweepPosition{slot: p.slot + 1}
	return true
}
