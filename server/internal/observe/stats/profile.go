package stats

import (
	"bytes"
	"cmp"
	"slices"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
)

// ProfileOptions describes a HOTKEYS session.
type ProfileOptions struct {
	ID         uint64        // the same on all nodes of the session
	StartMilli int64         // Unix time
	CPU, Net   bool          // which rankings to keep
	Count      int64         // keys to report
	Duration   time.Duration // 0 = until stopped
	Sample     int64         // one call in Sample is charged to its keys
	Slots      *slots.Set    // nil selects all
}

// Profile is the result of a HOTKEYS session, on one node or several.
type Profile struct {
	ProfileOptions
	ProfileTotals
	Active             bool
	Elapsed            time.Duration
	CPUUser, CPUSystem float64   // CPU time of the processes, in seconds
	ByNanos, ByBytes   []KeyLoad // the hottest first; may be longer than Count
}

// ProfileTotals sums all calls with keys, those in the selected slots, and the sampled ones among these.
type ProfileTotals struct{ All, Selected, Sampled Load }

// Load is run time, and bytes of requests and replies. A key's share of a call may be a fraction.
type Load struct{ Nanos, Bytes float64 }

func (l *Load) add(o Load) { l.Nanos, l.Bytes = l.Nanos+o.Nanos, l.Bytes+o.Bytes }

// KeyLoad is a key's nanoseconds or bytes.
type KeyLoad struct {
	Key  []byte
	Load float64
}

// Add merges another part of the same session into p.
func (p *Profile) Add(o *Profile) {
	p.Active, p.Elapsed = p.Active || o.Active, max(p.Elapsed, o.Elapsed)
	p.CPUUser, p.CPUSystem = p.CPUUser+o.CPUUser, p.CPUSystem+o.CPUSystem
	p.All.add(o.All)
	p.Selected.add(o.Selected)
	p.Sampled.add(o.Sampled)
	p.ByNanos, p.ByBytes = mergeLoads(p.ByNanos, o.ByNanos), mergeLoads(p.ByBytes, o.ByBytes)
}

// mergeLoads sums two lists by key, and keeps as many of the hottest as a sketch holds.
func mergeLoads(a, b []KeyLoad) []KeyLoad {
	sums := map[string]float64{}
	for _, k := range slices.Concat(a, b) {
		sums[string(k.Key)] += k.Load
	}
	keys := make([]KeyLoad, 0, len(sums))
	for key, load := range sums {
		keys = append(keys, KeyLoad{[]byte(key), load})
	}
	slices.SortFunc(keys, func(a, b KeyLoad) int { return cmp.Or(cmp.Compare(b.Load, a.Load), bytes.Compare(a.Key, b.Key)) })
	return slices.Clone(keys[:min(len(keys), hotEntries)])
}
