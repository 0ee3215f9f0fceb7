package session

import (
	"cmp"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Protection of the process's memory from clients' buffers.
//
// The configured limits apply to one client, and by default exceed a small container. Lower ones would refuse large
// requests while memory is free. So a session with large buffers compares them with the memory that is free now. That
// must suffice to copy each contiguous buffer once, because growing or running it does so. If it does not, the client
// with the largest buffers is disconnected.
//
// Garbage is collected first. That can take seconds in a large program that embeds the node, so it happens in the
// background, and only the sessions that lack memory wait for it.

// Memory measures the memory of the process. It is safe for concurrent use.
type Memory interface {
	// Read returns how many bytes the process can use with a safe reserve, and how many of them are free.
	Read() (usable, free int64)
	// Collect returns garbage and deleted large values to the operating system. It blocks for a garbage collection.
	Collect()
}

const (
	// memoryStep is the size in bytes from which a session's buffers are large. Each multiple causes a check.
	memoryStep = 1 << 20
	// argBytes is the size of an entry in a request's list of arguments.
	argBytes = 24

	// A session that holds less than this share of the usable memory may exceed that by as much. It is never
	// disconnected before a session that holds more than this share. Sessions that together hold less are never
	// disconnected: they are not why memory is short.
	slackDivisor = 32

	// A reading that leaves ampleMemory bytes is reused for ampleFor, because it costs system calls.
	ampleMemory = 512 << 20
	ampleFor    = 10 * time.Millisecond

	errNoMemoryReply = "ERR the request does not fit into the free memory of this node, closing the connection"
)

var errNoMemory = errors.New("the client's buffers do not fit into the free memory")

// demand describes the buffers of a session, in bytes.
type demand struct {
	held      int64 // all buffers
	growing   int64 // contiguous buffers that are still to be copied
	reply     int64 // a large, complete reply; it needs no copy, but another client may ask for one like it
	announced int64 // length of the argument that is arriving
	maxMemory int64 // the node's limit for keys; 0 = none
}

// oversized reports whether the announced argument cannot be served safely. Above half of the usable memory, it cannot
// be copied, so it can only be stored. Above maxmemory too, it would evict all keys, and could exhaust the memory of a
// replica, which cannot refuse it.
func (d demand) oversized(usable int64) bool {
	return d.announced > usable || d.maxMemory > 0 && d.announced > max(usable/2, d.maxMemory)
}

// memoryGuard tracks the sessions with large buffers, of all event loops.
type memoryGuard struct {
	garbage   atomic.Bool  // a session or peer has released buffers that are large compared with the free memory
	forwarded atomic.Int64 // bytes of the memoryClaims of all peers; grows only under mu

	mu       sync.Mutex // guards the fields below; no other lock is acquired under it
	sessions map[*Session]demand
	held     int64 // sum of held over sessions
	headroom int64 // sum of growing and reply over sessions

	waiting       map[*Session]int // the number of the collection that each session needs
	pausedPeers   []*Peer          // see peermemory.go
	collections   int              // how many have ended
	collecting    bool
	afterEviction int // the number of the first collection that frees the buffers of the last disconnected client

	usable, free int64         // the last reading; free excludes forwarded
	readAt       time.Duration // monotonic
}

// record replaces the demand of s. The zero demand removes s. The caller must hold mu.
func (g *memoryGuard) record(s *Session, d demand) {
	old := g.sessions[s]
	g.held += d.held - old.held
	g.headroom += d.growing + d.reply - old.growing - old.reply
	if d == (demand{}) {
		delete(g.sessions, s)
		return
	}
	if g.sessions == nil {
		g.sessions, g.waiting = map[*Session]demand{}, map[*Session]int{}
	}
	g.sessions[s] = d
}

func (g *memoryGuard) forget(s *Session) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.sessions[s].held > g.free/2 {
		g.garbage.Store(true)
	}
	g.record(s, demand{})
	delete(g.waiting, s)
}

// collectGarbage frees large released buffers. The runtime would not do so before the keys need the memory, because
// storing keys allocates nothing on its heap.
func (sh *Shared) collectGarbage() {
	if sh.guard.garbage.Load() {
		sh.collect()
	}
}

// collect starts a collection in the background, unless one is running. At its end, the waiting sessions check again.
func (sh *Shared) collect() {
	g, mem := &sh.guard, sh.Memory
	g.mu.Lock()
	running := g.collecting
	g.collecting = true
	g.mu.Unlock()
	if running {
		return
	}
	g.garbage.Store(false)
	sh.Go(func() {
		mem.Collect()
		g.mu.Lock()
		g.collections++
		g.collecting = false
		waiting, peers := slices.Collect(maps.Keys(g.waiting)), g.pausedPeers
		g.pausedPeers = nil
		g.mu.Unlock()
		for _, pr := range peers {
			pr.mgr.loop.Post(pr.maybeResume)
		}
		for _, s := range waiting {
			s.postRecheck()
		}
	})
}

// nextCollection returns the number of the first collection that has not begun. The caller must hold mu.
func (g *memoryGuard) nextCollection() int {
	if g.collecting {
		return g.collections + 2
	}
	return g.collections + 1
}

// read takes a new reading. The caller must hold mu.
func (g *memoryGuard) read(mem Memory, now time.Duration) {
	claimed := g.forwarded.Load() // first, so that bytes which arrive meanwhile are not missed
	usable, free := mem.Read()
	g.usable, g.free, g.readAt = usable, free-claimed, now
}

// judge records the demand of s, and returns the session that should give way, or nil if there is enough memory. wait
// means that only a collection can tell.
func (g *memoryGuard) judge(s *Session, d demand, mem Memory, now time.Duration) (victim *Session, wait bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.record(s, d)
	needs := cmp.Or(g.waiting[s], g.nextCollection())
	delete(g.waiting, s)
	if now-g.readAt < ampleFor && g.free-g.headroom-d.announced > ampleMemory {
		return nil, false
	}
	g.read(mem, now)
	if d.oversized(g.usable) { // refused before it evicts keys
		return s, false
	}
	slack, borrowed := g.usable/slackDivisor, int64(0)
	if d.held < slack {
		borrowed = slack
	}
	if g.held < slack || g.free >= g.headroom-d.reply-borrowed {
		return nil, false
	}
	largest := g.largest(s)
	outweighed := d.held < slack && g.sessions[largest].held >= slack
	if largest != s && (outweighed || g.free >= d.growing-borrowed) {
		if !g.collecting || g.collections >= needs {
			return largest, false
		} // s must not grow while the verdict on the largest waits
	} else if g.collections >= max(needs, g.afterEviction) {
		g.afterEviction = g.nextCollection()
		return s, false
	}
	g.waiting[s] = needs
	return nil, true
}

// largest returns the session that holds the most, or s in a tie. The caller must hold mu.
func (g *memoryGuard) largest(s *Session) *Session {
	most := g.sessions[s].held
	for other, d := range g.sessions {
		if d.held > most {
			s, most = other, d.held
		}
	}
	return s
}

// bufferedBytes returns the size of the session's requests, transaction and replies.
func (s *Session) bufferedBytes() int {
	return s.inputBytes() + len(s.rd.Begun())*argBytes + s.txn.multi.bytes() + s.c.Backlog() + s.out.bytes + s.pushes.bytes
}

func (s *Session) demand() demand {
	d := demand{held: int64(s.bufferedBytes()), announced: int64(s.rd.Coming()), maxMemory: s.mgr.view.Settings.MaxMemory}
	if n := s.rd.Buffered() + len(s.rd.Begun())*argBytes + s.txn.multi.bytes(); n > memoryStep {
		d.growing = int64(n)
	}
	if v, ok := s.long.value.(*forwardedValue); ok && v.returns {
		d.growing += int64(v.Received())
	}
	if n := int64(len(s.c.Out)); s.flow.raisedLimit > 0 {
		d.growing += n
	} else if min(n, int64(s.c.Backlog())) > 2*MaxUnread { // more than a pipeline of ordinary replies leaves
		d.reply = n
	}
	return d
}

func (s *Session) bufferSteps() int32 { return int32((s.bufferedBytes() + s.rd.Coming()) / memoryStep) }

// checkMemory must follow a change of the session's buffers. It returns false if it has disconnected the client. It
// must not be called during the session's own command, unless output is unsent.
func (s *Session) checkMemory() bool { return s.bufferSteps() == s.checkedSteps || s.recheckMemory() }

// recheckMemory is checkMemory for when the free memory may have changed too.
func (s *Session) recheckMemory() bool {
	if s.c.Closed() {
		return false
	}
	if s.awaitsGC {
		s.awaitsGC = false
		s.mgr.enqueue(s) // harmless if it has to wait on
	}
	steps := s.bufferSteps()
	if steps == 0 {
		s.forgetBuffers()
		return true
	}
	s.checkedSteps = steps
	sh, d := s.mgr.shared, s.demand()
	switch victim, wait := sh.guard.judge(s, d, sh.Memory, s.mgr.loop.Mono()); {
	case wait:
		s.awaitsGC = true
		sh.collect()
	case victim == s:
		s.closeForMemory(d)
		return false
	case victim != nil:
		victim.postRecheck()
	}
	return true
}

// postRecheck has the session's loop call recheckMemory. If that fails, CheckSessions does. Any goroutine may call it.
func (s *Session) postRecheck() { s.mgr.loop.Post(func() { s.recheckMemory() }) }

// closeForMemory disconnects the client. It gets an error only if that would be its next reply.
func (s *Session) closeForMemory(d demand) {
	s.mgr.counters.Count[stats.EvictedClients]++
	s.logLimited(&s.mgr.shared.logMemory, slog.LevelWarn, "closing a client: its buffers do not fit into the node's free memory",
		slog.Int64("bytes", d.held), slog.Int("unread_bytes", s.c.Backlog()), slog.Int64("announced_bytes", d.announced))
	if s.blocked() || !s.out.empty() || s.c.Backlog() > 0 {
		s.closing = true
		s.c.Close(errNoMemory)
		return
	}
	s.releaseInput() // now, because the flush may take seconds
	s.txn.discard()
	s.forgetBuffers()
	s.out.reply(request.ErrorReply(errNoMemoryReply))
	s.finish()
}

func (s *Session) forgetBuffers() {
	if s.checkedSteps != 0 {
		s.checkedSteps = 0
		s.mgr.shared.guard.forget(s)
	}
}
