package journal

import (
	"context"
	"fmt"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/internal/clock"
)

const (
	// The reserve is the disk's size divided by reserveDivisor, up to maxReserve bytes. More would not leave the space
	// for a compaction on a disk of three times the data. A small disk gets twice that share, up to smallReserve.
	reserveDivisor, smallReserve, maxReserve = 64, 2 << 20, 32 << 20
	// The writer measures the free space, and the journals that were set aside, at most this often.
	spaceInterval, asideInterval = 50 * time.Millisecond, 4 * time.Second
)

var errReserve = fmt.Errorf("%w, except for the reserve of the cluster's state", syscall.ENOSPC)

// Space describes a journal's disk, in bytes.
type Space struct {
	Free    int64
	Reserve int64 // the part of Free that the journal leaves to Raft and a restart; 0 if Free is unknown
	Aside   int64 // taken by the journals that were set aside
}

// ReserveOf returns Space.Reserve for a disk of that many bytes.
func ReserveOf(total int64) int64 {
	share := total / reserveDivisor
	return min(max(share, smallReserve), 2*share, maxReserve)
}

// spaceGauge caches the Space. Only the writer measures it, because a disk can hang.
type spaceGauge struct {
	free, reserve, aside atomic.Int64
	freeDue, asideDue    time.Duration
}

func (g *spaceGauge) load() Space {
	return Space{Free: g.free.Load(), Reserve: g.reserve.Load(), Aside: g.aside.Load()}
}

// measure updates the gauge. It has the form of an operation, but cannot fail.
func (f *files) measure() error {
	g, now := &f.space, clock.Mono()
	free, total := f.dir.Space()
	g.free.Store(free)
	g.reserve.Store(ReserveOf(total))
	if g.freeDue = now + spaceInterval; now >= g.asideDue {
		_, bytes := f.dir.ListAside()
		g.aside.Store(bytes)
		g.asideDue = now + asideInterval
	}
	return nil
}

// takeSpace accounts for a write of n bytes, unless that would use the reserve. A snapshot that replaces the journal
// may use half of it, so that a node with few keys can repair a journal that has reached the reserve.
func (f *files) takeSpace(n int64) error {
	fits := func() bool {
		s := f.space.load()
		if !f.attached {
			s.Reserve /= 2
		}
		return s.Reserve == 0 || s.Free-n >= s.Reserve
	}
	if !fits() {
		if _ = f.measure(); !fits() {
			return errReserve
		}
	}
	f.space.free.Add(-n)
	return nil
}

// Measure updates the Space, after the records so far have been written.
func (j *Journal) Measure(ctx context.Context) error {
	return j.do(ctx, func() (func() error, error) { return j.files.measure, nil })
}

// Remeasure has the Space of an idle journal updated in the background.
func (j *Journal) Remeasure() { j.wakeWriter() }
