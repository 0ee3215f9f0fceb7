// Package digest reduces a DUMP payload to a few hashes that depend on the logical value, but not on its encoding or on
// the server that wrote it. Ordered elements are chained, and the hashes of unordered ones are added up.
//
// The hashes have 64 bits and a random seed, so digests are comparable only within a process. The decoders are separate
// from those of RESTORE on purpose: a verification would not notice a bug that both share. Only the types of modules
// have no second decoder.
package digest

import (
	"hash/maphash"
	"math"
	"math/bits"
	"time"
)

// Aspect is a part of a value that is compared separately.
type Aspect uint8

// The aspects, from the most to the least significant.
const (
	Content   Aspect = iota // the string, the elements or the stream entries
	FieldTTLs               // the expiries of hash fields
	LastID                  // of a stream
	Counters                // a stream's entries-added and max-deleted-entry-id
	Groups                  // the names and last delivered IDs of consumer groups
	Pending                 // the pending entries and their owners

	// Redis does not replicate all changes of the remaining aspects.

	Consumers     // their names, but not their idle times
	Deliveries    // the delivery counts of pending entries
	DeliveryTimes // and their times
	EntriesRead   // of each group
	IDMPLimits    // which default to settings of the server
	aspects
)

// Replicated reports whether a replica of Redis always agrees with its primary in this aspect.
func (a Aspect) Replicated() bool { return a < Consumers }

// String names the aspect in the plural.
func (a Aspect) String() string {
	return [aspects]string{
		"contents", "field TTLs", "last IDs", "entries-added or max-deleted-entry-id", "consumer groups", "pending entries",
		"consumers", "delivery counts", "delivery times", "entries-read counters", "IDMP limits",
	}[a]
}

// Digest summarizes a value.
type Digest struct {
	Type    string // as TYPE replies
	Length  int64  // in elements, or for a string or a module's type in bytes
	Untimed bool   // set by the caller if the payload's DeliveryTimes are inexact

	sums      [aspects]uint64
	uncounted bool            // the format lacks Counters and EntriesRead
	volatile  []volatileField // not in sums, because the time of the comparison decides whether they count

	// Beyond maxVolatile, fields are added up by the end of the interval in which they expire.
	intervals map[int64]fieldSums
	expiring  int64 // fields with a TTL
	latest    int64 // their last expiry
}

// maxVolatile is how many fields with a TTL a digest keeps individually.
const maxVolatile = 1 << 16

type fieldSums struct{ content, ttls uint64 }

func (s fieldSums) plus(f volatileField) fieldSums {
	return fieldSums{s.content + f.hash, s.ttls + mix(f.hash, uint64(f.expireAt))}
}

var started = time.Now().UnixMilli()

// intervalEnd rounds a time up, by at most 1/2048 of its distance from the start of the process. So there are few
// intervals, and those around the time of a comparison are short.
func intervalEnd(at int64) int64 {
	const precision, farFuture = 12, 1 << 60
	distance := min(at, farFuture) - started
	step := int64(1) << max(0, bits.Len64(uint64(max(distance, -distance)))-precision)
	return started + (distance+step-1)&-step
}

type volatileField struct {
	hash     uint64
	expireAt int64
}

// Bytes returns the memory that the digest refers to.
func (d *Digest) Bytes() int { return 16*cap(d.volatile) + 48*len(d.intervals) }

// ExpireAt returns when the last field of a hash expires, in unix ms, or 0 if the value never becomes empty that way.
func (d *Digest) ExpireAt() int64 {
	if d.expiring == d.Length {
		return d.latest
	}
	return 0
}

// Compare returns the most significant aspect in which two values of one type differ. It ignores the hash fields that
// have expired by now, in unix ms.
func Compare(a, b *Digest, now int64) (first Aspect, differ bool) {
	if a.intervals != nil || b.intervals != nil {
		now = intervalEnd(now)
	}
	x, y := a.sumsAt(now), b.sumsAt(now)
	if a.Untimed || b.Untimed {
		x[DeliveryTimes] = y[DeliveryTimes]
	}
	if a.uncounted || b.uncounted {
		x[Counters], x[EntriesRead] = y[Counters], y[EntriesRead]
	}
	for aspect := range aspects {
		if x[aspect] != y[aspect] {
			return aspect, true
		}
	}
	return 0, false
}

func (d *Digest) sumsAt(now int64) [aspects]uint64 {
	sums := d.sums
	add := func(expireAt int64, s fieldSums) {
		if expireAt > now {
			sums[Content] += s.content
			sums[FieldTTLs] += s.ttls
		}
	}
	for _, f := range d.volatile {
		add(f.expireAt, fieldSums{}.plus(f))
	}
	for end, s := range d.intervals {
		add(end, s)
	}
	return sums
}

var seed = maphash.MakeSeed()

func hash(b []byte) uint64 { return maphash.Bytes(seed, b) }

// mix hashes an ordered pair.
func mix(a, b uint64) uint64 { return maphash.Comparable(seed, [2]uint64{a, b}) }

func (d *Digest) addOrdered(element uint64) {
	d.Length++
	d.sums[Content] = mix(d.sums[Content], element)
}

func (d *Digest) addUnordered(element uint64) {
	d.Length++
	d.sums[Content] += element
}

func (d *Digest) addScored(member uint64, score float64) {
	if score == 0 {
		score = 0 // some encodings lose the sign of -0
	}
	d.addUnordered(mix(member, math.Float64bits(score)))
}

func (d *Digest) addField(name, value uint64, expireAt int64) {
	if expireAt <= 0 {
		d.addUnordered(mix(name, value))
		return
	}
	d.Length, d.expiring, d.latest = d.Length+1, d.expiring+1, max(d.latest, expireAt)
	f := volatileField{mix(name, value), expireAt}
	if len(d.volatile) < maxVolatile {
		d.volatile = append(d.volatile, f)
		return
	}
	if d.intervals == nil {
		d.intervals = map[int64]fieldSums{}
	}
	end := intervalEnd(expireAt)
	d.intervals[end] = d.intervals[end].plus(f)
}
