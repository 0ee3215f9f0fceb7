package stats

import (
	"hash/maphash"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/observe/slowlog"
)

// Profiler runs a node's HOTKEYS sessions, one at a time. It is safe for concurrent use.
//
// It uses the sketch of hotkeys.go without decay, and weights each access by its run time or its bytes. Each event loop
// has sketches of its own, which exist only while a session is active.
type Profiler struct {
	mu struct {
		sync.Mutex // taken before a loopProfile's
		loops      []*CommandStats
		active     *profileSession
		stopped    *Profile // the result of the last session, if none is active
	}
}

type profileSession struct {
	ProfileOptions
	began   time.Time
	process Process     // when it began
	timer   *time.Timer // nil without a duration
	loops   []*loopProfile
}

func (p *Profiler) register(s *CommandStats) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.loops = append(p.mu.loops, s)
}

// Start begins a session and discards the last result. It returns false if another session is active.
func (p *Profiler) Start(opt ProfileOptions) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.active != nil {
		return p.mu.active.ID == opt.ID
	}
	session, seed := &profileSession{ProfileOptions: opt, began: time.Now(), process: ReadProcess()}, maphash.MakeSeed()
	for _, s := range p.mu.loops {
		l := &loopProfile{opt: opt}
		l.mu.nanos.seed, l.mu.bytes.seed = seed, seed
		session.loops = append(session.loops, l)
		s.profile.Store(l)
	}
	if opt.Duration > 0 {
		session.timer = time.AfterFunc(opt.Duration, func() { p.stop(session) })
	}
	p.mu.active, p.mu.stopped = session, nil
	return true
}

// Stop ends the active session and keeps its result. It returns false if there is none.
func (p *Profiler) Stop() bool { return p.stop(nil) }

// stop is Stop for one session only, or for any if that is nil.
func (p *Profiler) stop(only *profileSession) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	session := p.mu.active
	if session == nil || only != nil && only != session {
		return false
	}
	if session.timer != nil {
		session.timer.Stop()
	}
	for _, s := range p.mu.loops {
		s.profile.Store(nil)
	}
	p.mu.active, p.mu.stopped = nil, session.result(false)
	return true
}

// Reset discards the result of a stopped session.
func (p *Profiler) Reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.stopped = nil
}

// Result returns the profile of the active or last session, or nil. The caller must not modify it.
func (p *Profiler) Result() *Profile {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.active != nil {
		return p.mu.active.result(true)
	}
	return p.mu.stopped
}

func (s *profileSession) result(active bool) *Profile {
	now := ReadProcess()
	sum := &Profile{
		ProfileOptions: s.ProfileOptions, Active: active, Elapsed: time.Since(s.began),
		CPUUser: now.CPUUser - s.process.CPUUser, CPUSystem: now.CPUSystem - s.process.CPUSystem,
	}
	for _, l := range s.loops {
		l.mu.Lock()
		part := Profile{ProfileTotals: l.mu.totals, ByNanos: l.mu.nanos.list(), ByBytes: l.mu.bytes.list()}
		l.mu.Unlock()
		sum.Add(&part)
	}
	return sum
}

// loopProfile is one event loop's share of a session.
type loopProfile struct {
	opt ProfileOptions
	pos [16]int // scratch: positions of a command's keys
	mu  struct {
		sync.Mutex   // leaf lock; contended only while a result is read
		totals       ProfileTotals
		nanos, bytes namedSketch
	}
}

// charge divides the cost of a call evenly among its keys.
func (l *loopProfile) charge(c *Cost) {
	if !c.Row.Keyed() || c.Args == nil {
		return
	}
	pos, err := c.Row.KeyPositions(c.Args, l.pos[:0])
	if err != nil || len(pos) == 0 {
		return
	}
	keys := float64(len(pos))
	share := Load{Nanos: float64(c.Took) / keys, Bytes: float64(c.In+c.Out) / keys}
	sampled := l.opt.Sample <= 1 || rand.Int64N(l.opt.Sample) == 0
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, i := range pos {
		key := c.Args[i]
		if l.mu.totals.All.add(share); l.opt.Slots != nil && !l.opt.Slots.Has(ring.SlotOf(key)) {
			continue
		}
		if l.mu.totals.Selected.add(share); !sampled {
			continue
		}
		l.mu.totals.Sampled.add(share)
		if l.opt.CPU {
			l.mu.nanos.charge(key, share.Nanos)
		}
		if l.opt.Net {
			l.mu.bytes.charge(key, share.Bytes)
		}
	}
}

// maxProfiledKey is the length in bytes above which a profile abbreviates a key.
const maxProfiledKey = 1 << 10

// namedSketch keeps longer names than the sketch that is always on can afford.
type namedSketch struct {
	hotKeys
	names [hotEntries + 1][]byte
}

// charge ignores the database, as Redis does.
func (s *namedSketch) charge(key []byte, weight float64) {
	if i, isNew := s.add(key, 0, weight); isNew {
		s.names[i] = slowlog.AppendTruncated(s.names[i][:0], key, maxProfiledKey)
	}
}

// list returns a copy of each key, with a lower bound of its load.
func (s *namedSketch) list() []KeyLoad {
	keys := make([]KeyLoad, s.used)
	for i := range keys {
		e := &s.entries[i+1]
		keys[i] = KeyLoad{append([]byte{}, s.names[i+1]...), e.count - e.overcount}
	}
	return keys
}
