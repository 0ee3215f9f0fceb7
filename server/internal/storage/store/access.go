package store

import (
	"math"
	"sync/atomic"
)

// Each entry has 24 bits of access metadata for OBJECT IDLETIME, OBJECT FREQ and eviction. They hold:
//   - With AccessLRU, the last access time in unix seconds, modulo 2^24 (194 days).
//   - With AccessLFU, a logarithmic counter in the low 8 bits (Morris, "Counting large numbers of events in small
//     registers", 1978). It starts at lfuInit and grows with probability 1/((counter-lfuInit)*factor+1), so at factor
//     10, 255 means about a million accesses. The upper 16 bits hold unix minutes modulo 2^16 (45 days), from which the
//     counter decays. These are wall-clock minutes, or else a key used twice a minute would never decay.
//   - With AccessDensity, the last access time modulo 2^20, and a count of 4 bits: see evict_density.go.
//
// The first two are Redis's. After a switch to or from AccessLFU, a key's metadata is wrong until its next access, as
// in Redis. A switch between the other two keeps the idle times.

// Redis's LFU defaults.
const (
	lfuInit         = 5
	lfuLogFactor    = 10
	lfuDecayMinutes = 1
)

// SetLFU sets lfu-log-factor (0 = count every access) and lfu-decay-time (idle minutes per decrement; 0 = never).
// Negative values count as 0. It needs no latch.
func (ks *Keyspace) SetLFU(logFactor, decayMinutes int) {
	ks.lfuFactor.Store(int64(max(0, logFactor)))
	ks.lfuDecay.Store(int64(max(0, decayMinutes)))
}

const accessMask = 1<<24 - 1

// AccessMode is the meaning of the access metadata. Its values are sent to other nodes.
type AccessMode uint8

// The access modes.
const (
	AccessLRU     AccessMode = iota // the last access time
	AccessLFU                       // a logarithmic counter, and the time from which it decays
	AccessDensity                   // the last access time, and a small count
)

// accessState holds the AccessMode in its low byte, and the flag hasCounts.
type accessState struct{ atomic.Uint32 }

// hasCounts is set with AccessDensity. After a switch to AccessLRU, it stays set until SweepSlice removes the counts.
const hasCounts = 1 << 8

// idle returns the seconds since the last access in the metadata a. It is meaningless with AccessLFU.
func (s *accessState) idle(a uint32, now int64) int64 {
	if s.Load()&hasCounts != 0 {
		idle, _ := densityFields(a, now)
		return idle
	}
	return lruIdle(a, now)
}

// SetAccessMode selects what keys record. The caller must hold no latch.
func (ks *Keyspace) SetAccessMode(m AccessMode) {
	w := &ks.sweeper
	w.mu.Lock()
	defer w.mu.Unlock()
	if m == ks.AccessMode() {
		return
	}
	state := uint32(m)
	if m == AccessDensity || m == AccessLRU && ks.AccessMode() == AccessDensity {
		state |= hasCounts
	}
	ks.accessMode.Store(state)
	w.sweepPosition = sweepPosition{}
}

// AccessMode returns what keys record. It needs no latch.
func (ks *Keyspace) AccessMode() AccessMode { return AccessMode(ks.accessMode.Load()) }

// TracksLFU reports whether keys record their access frequency.
func (ks *Keyspace) TracksLFU() bool { return ks.AccessMode() == AccessLFU }

// Idle returns the seconds since the item's last access. It is meaningless with AccessLFU.
func (it Item) Idle(now int64) int64 { return it.sh.accessMode.idle(it.e.access(), now) }

func lruAccess(idle, now int64) uint32 { return uint32(now/1000-idle) & accessMask }

func lruIdle(a uint32, now int64) int64 {
	// A clock that was set back a little must not make a key look half a year old.
	if d := int64(uint32(now/1000)-a) & accessMask; d < accessMask-maxSkew {
		return d
	}
	return 0
}

// maxSkew is the largest backward clock jump that is tolerated, in seconds.
const maxSkew = 24 * 3600

// Freq returns the item's logarithmic access counter, decayed up to now, or with AccessDensity its count. It is
// meaningless with AccessLRU.
func (ks *Keyspace) Freq(it Item, now int64) int {
	if ks.AccessMode() == AccessDensity {
		_, count := densityFields(it.e.access(), now)
		return count
	}
	return int(ks.decayed(it.e.access(), now))
}

// lastUse returns the last access time in the metadata a, in unix seconds. With AccessLFU the resolution is one minute.
func (ks *Keyspace) lastUse(a uint32, now int64) int64 {
	if ks.TracksLFU() {
		return (now/60_000 - int64(lfuAge(a, now))) * 60
	}
	return now/1000 - ks.accessMode.idle(a, now)
}

func (ks *Keyspace) initialAccess(now int64) uint32 {
	switch ks.AccessMode() {
	case AccessLFU:
		return lfuAccess(lfuInit, now)
	case AccessDensity:
		return densityAccess(0, 1, now)
	default:
		return lruAccess(0, now)
	}
}

// convertAccess translates metadata that was recorded in another mode. If either is AccessLFU, the key counts as new.
func (ks *Keyspace) convertAccess(a uint32, from AccessMode, now int64) uint32 {
	switch to := ks.AccessMode(); {
	case from == to:
		return a
	case from == AccessLRU && to == AccessDensity:
		return densityAccess(lruIdle(a, now), unknownCount, now)
	case from == AccessDensity && to == AccessLRU:
		idle, _ := densityFields(a, now)
		return lruAccess(idle, now)
	}
	return ks.initialAccess(now)
}

func lfuAccess(counter uint8, now int64) uint32 {
	return uint32(now/60_000)<<8&accessMask | uint32(counter)
}

func (ks *Keyspace) touch(e entry, now int64) {
	was := e.access()
	if a := ks.touched(was, now); a != was { // skipping an unchanged value keeps the cache line clean
		e.setAccess(a)
	}
}

// touched returns the metadata that follows was after an access.
func (ks *Keyspace) touched(was uint32, now int64) uint32 {
	switch ks.AccessMode() {
	case AccessDensity:
		if idle, count := densityFields(was, now); idle > 0 {
			return densityAccess(0, count+1, now)
		}
		return was
	case AccessLFU:
		n := ks.decayed(was, now)
		if n < 255 {
			base := max(0, int64(n)-lfuInit)
			if ks.rand.uint64N(uint64(base*ks.lfuFactor.Load()+1)) == 0 {
				n++
			}
		}
		return lfuAccess(n, now)
	default:
		return lruAccess(0, now)
	}
}

// lfuAge returns the minutes since the counter in a was last updated.
func lfuAge(a uint32, now int64) uint16 {
	// A clock that was set back a little must not make a key look a month old.
	if age := uint16(now/60_000) - uint16(a>>8); age <= math.MaxUint16-maxSkew/60 {
		return age
	}
	return 0
}

func (ks *Keyspace) decayed(a uint32, now int64) uint8 {
	decay := ks.lfuDecay.Load()
	if decay == 0 {
		return uint8(a)
	}
	return uint8(max(0, int64(uint8(a))-int64(lfuAge(a, now))/decay))
}

// SetAccess sets an item's idle time and access counter, as far as the mode can represent them. It ignores negative
// values. The caller must hold the latch.
func (ks *Keyspace) SetAccess(it Item, idleSec int64, freq int, now int64) {
	switch {
	case ks.TracksLFU():
		if freq >= 0 {
			it.e.setAccess(lfuAccess(uint8(min(freq, math.MaxUint8)), now))
		}
	case ks.AccessMode() == AccessDensity:
		idle, count := densityFields(it.e.access(), now)
		if idleSec >= 0 {
			idle = idleSec
		}
		if freq >= 0 {
			count = max(1, freq)
		}
		it.e.setAccess(densityAccess(idle, count, now))
	case idleSec >= 0:
		idleSec = min(idleSec, now/1000, accessMask-maxSkew-1) // clamp to what the 24-bit field can represent
		it.e.setAccess(lruAccess(idleSec, now))
	}
}
