package keys

import (
	"context"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// A scan works in bursts that are shorter than a client's round trip, so that a request that has to wait for the latch
// or for the CPU loses little.
const (
	scanStep     = 64                     // keys per latch hold
	scanPause    = time.Millisecond       // between bursts
	scanBurst    = 4 * scanStep           // keys per scanPause
	maxScanBurst = 4 * scanBurst          // keys after a pause that lasted longer, as on a busy node
	minStepCost  = 4                      // a latch hold counts as at least this many keys
	scanLockWait = 100 * time.Millisecond // wait for a locked slot before checking for shutdown
	maxNameBytes = 256                    // longer key names are truncated
)

// The states of a scan.
const (
	stateNone    = "none"
	stateRunning = "running"
	stateDone    = "done"
)

type scanProgress struct {
	State        string `json:"state"`
	Scanned      int64  `json:"scanned"`
	Total        int64  `json:"total"` // the keys at the start, but at least Scanned; once done, Scanned
	StartedMilli int64  `json:"started_ms"`
}

// foundKey is a key that a scan has found. It is immutable.
type foundKey struct {
	Name   []byte `json:"name"`
	Cut    bool   `json:"cut"`
	DB     int    `json:"db"`
	Slot   uint16 `json:"slot"`
	Type   string `json:"type"`
	Bytes  int    `json:"bytes"`
	Length int    `json:"length"`
}

// scanResult is the state of one node's latest scan.
type scanResult struct {
	scanProgress
	Keys []*foundKey `json:"keys"` // biggest first; at most maxKeys
}

// scanner finds the biggest keys in this node's primary slots, with one scan at a time.
type scanner struct {
	src     *Source
	running sync.WaitGroup
	mu      struct {
		sync.Mutex // leaf lock
		result     scanResult
		cancel     context.CancelFunc // ends the latest scan; nil before the first
		stopped    bool
	}
}

// start begins a scan unless one is running.
func (s *scanner) start() {
	var own ring.SlotSet
	for slot := range uint16(ring.Slots) {
		own.Set(slot, s.src.Primary(slot))
	}
	total := int64(0)
	for db := range store.Databases {
		total += s.src.Keyspace.CountIn(db, &own)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.stopped || s.mu.result.State == stateRunning {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.mu.cancel = cancel
	s.mu.result = scanResult{scanProgress: scanProgress{State: stateRunning, Total: total, StartedMilli: time.Now().UnixMilli()}}
	s.running.Go(func() {
		defer cancel()
		s.scan(ctx)
	})
}

// stop ends the running scan, waits for it, and prevents further scans.
func (s *scanner) stop() {
	s.mu.Lock()
	s.mu.stopped = true
	if s.mu.cancel != nil {
		s.mu.cancel()
	}
	s.mu.Unlock()
	s.running.Wait()
}

// result returns the progress, and the count biggest keys so far.
func (s *scanner) result(count int) scanResult {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.mu.result
	r.Keys = slices.Clone(r.Keys[:min(count, len(r.Keys))])
	return r
}

func (s *scanner) scan(ctx context.Context) {
	ks, pace, threshold := s.src.Keyspace, pacer{timer: time.NewTimer(scanPause)}, 0
	defer pace.timer.Stop()
	var c cursor
	step := func() { c.step(s.src, threshold) }
	for slot := ks.NextNonEmpty(0); slot < ring.Slots; slot = ks.NextNonEmpty(slot + 1) {
		for c = (cursor{slot: uint16(slot)}); c.db < store.Databases; {
			c.seen, c.cost, c.found = 0, maxScanBurst, nil // the cost stays if the slot is locked
			s.src.read(c.slot, scanLockWait, step)
			threshold = s.record(c.seen, c.found)
			if !pace.spend(ctx, c.cost) {
				return
			}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.result.State, s.mu.result.Total = stateDone, s.mu.result.Scanned
}

// record adds the outcome of a step to the result. It returns the size that a key must now exceed to be listed.
func (s *scanner) record(seen int, found []*foundKey) (threshold int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := &s.mu.result
	r.Scanned += int64(seen)
	r.Total = max(r.Total, r.Scanned)
	for _, k := range found {
		at := sort.Search(len(r.Keys), func(i int) bool { return r.Keys[i].Bytes < k.Bytes })
		r.Keys = slices.Insert(r.Keys, at, k)
		r.Keys = r.Keys[:min(len(r.Keys), maxKeys)]
	}
	if len(r.Keys) < maxKeys {
		return 0
	}
	return r.Keys[maxKeys-1].Bytes
}

// cursor is a position in one slot, and the outcome of the last step.
type cursor struct {
	slot uint16
	db   int // store.Databases at the end of the slot
	from uint64

	seen, cost int // in keys
	found      []*foundKey
}

// step visits the next keys, and collects those of more than threshold bytes. The caller must hold the latch.
func (c *cursor) step(src *Source, threshold int) {
	c.cost = minStepCost
	if !src.Primary(c.slot) {
		c.db = store.Databases
		return
	}
	var done bool
	c.from, done = src.Keyspace.Walk(c.slot, c.db, c.from, scanStep, time.Now().UnixMilli(), func(it store.Item) {
		c.seen++
		if size := it.Size(); size > threshold {
			name, cut := prefix(it.Key(), maxNameBytes)
			c.found = append(c.found, &foundKey{name, cut, c.db, c.slot, src.Table.TypeName(it), size, src.length(it)})
		}
	})
	if !done {
		c.cost = max(c.seen, scanStep) // Walk also visits expired keys, and does not report them
		return
	}
	c.cost = max(c.seen, minStepCost)
	for c.db++; c.db < store.Databases && src.Keyspace.SlotLen(c.slot, c.db) == 0; {
		c.db++
	}
}

// pacer is a token bucket that limits a scan to scanBurst keys per scanPause.
type pacer struct {
	timer  *time.Timer
	tokens int
}

// spend accounts for visited keys, and pauses if the burst is over. It returns false once ctx has ended.
func (p *pacer) spend(ctx context.Context, keys int) bool {
	for p.tokens -= keys; p.tokens <= 0; {
		began := time.Now()
		p.timer.Reset(scanPause)
		select {
		case <-ctx.Done():
			return false
		case <-p.timer.C:
		}
		p.tokens += int(min(scanBurst*time.Since(began).Microseconds()/scanPause.Microseconds(), maxScanBurst))
	}
	return true
}
