package journal

import (
	"math"

	"github.com/ringcache/ringcache/internal/clock"
)

// Pressure is the set of measures that keep a journal within its space. The journal only publishes them: it accepts
// every record, because that describes a change which has already happened.
type Pressure uint32

// The measures.
const (
	HoldWrites    Pressure = 1 << iota // new writes and full syncs wait, here and on this node's primaries
	HoldSyncs                          // incoming full syncs wait
	RefuseGrowth                       // writes that may add data fail
	RefuseUpdates                      // so do those that delete no whole keys, such as EXPIRE
	RefuseKeys                         // all writes to keys fail, which leaves FLUSHALL and FLUSHDB
	IgnoreStreams                      // the node stops following its primaries
)

// NoQuota is the quota that never holds writes.
const NoQuota = math.MaxUint64

// SetPressure sets the measures. HoldWrites also applies once Counters.Appended has reached quota.
func (j *Journal) SetPressure(p Pressure, quota uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.mu.quota, j.mu.checkAt = quota, NoQuota
	if appended := j.mu.counters.Appended; appended < quota {
		j.mu.checkAt = appended + (quota-appended)/2
	} else {
		p |= HoldWrites
	}
	j.publishPressure(p)
}

// checkQuota runs under the lock, when half of the quota is used, and when all of it is.
func (j *Journal) checkQuota() {
	if j.mu.checkAt = j.mu.quota; j.mu.counters.Appended >= j.mu.quota {
		j.mu.checkAt = NoQuota
		j.publishPressure(j.Pressure() | HoldWrites)
	}
	if j.opt.OnQuota != nil {
		j.opt.OnQuota()
	}
}

func (j *Journal) publishPressure(p Pressure) {
	was := j.Pressure()
	if was == p {
		return
	}
	now := clock.Mono()
	if was&HoldWrites != 0 {
		j.mu.counters.Throttled += now - j.mu.pressureAt
	}
	j.mu.pressureAt = now
	j.pressure.Store(uint32(p))
	j.opt.OnChange()
}

// Pressure returns the measures that apply now. It takes no lock.
func (j *Journal) Pressure() Pressure { return Pressure(j.pressure.Load()) }
