package registry

import (
	"container/list"
	"context"
	"crypto/sha1" // names scripts, as clients expect
	"encoding/hex"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ringcache/ringcache/server/internal/scripting/engine"
	"github.com/ringcache/ringcache/server/internal/storage/overhead"
)

// sources are the scripts that a node knows.
type sources struct {
	sync.RWMutex
	list      map[string]source // by lower-case hex SHA1 digest
	lru       list.List         // digests of the evictable scripts, least recently used first
	added     atomic.Uint64     // how many scripts have been added; see [Registry.recordUse]
	bytes     int               // memory of all scripts
	evictable int               // memory of those in lru
	memory    *overhead.Account
	flushes   uint64 // increased by each SCRIPT FLUSH, so that nodes can detect a missed one
}

type source struct {
	text string
	// loaded is set by SCRIPT LOAD. Other scripts are evictable, since a client may embed its data in each EVAL.
	loaded bool
	entry  *list.Element // element of sources.lru; nil for a script from SCRIPT LOAD
}

const (
	// sourceOverhead is the memory overhead of a script, excluding its text.
	sourceOverhead = 240
	// digestLen is the length of a SHA1 digest in hex.
	digestLen = 2 * sha1.Size
)

var errFull = errors.New("ERR too many scripts are loaded. SCRIPT FLUSH removes them all")

func (src source) bytes() int { return overhead.StringBytes(len(src.text)) + sourceOverhead }

// evictableBytes returns the memory for the scripts of EVAL. Their compiled code gets four times as much.
func (s *sources) evictableBytes() int { return s.memory.CacheBytes() / 4 }

// Compile returns the script with that source. The error is a reply, without its '-'.
func (reg *Registry) Compile(text []byte) (*engine.Script, error) {
	s, err := reg.inline.Compile(text)
	if err == nil && reg.recordUse(s) {
		reg.sources.put(s.SHA, source{text: s.Source})
	}
	return s, err
}

// recordUse records a use of s, and reports whether the caller must update the LRU order. That takes a lock, so it is
// required only if scripts were added since the last use of s.
func (reg *Registry) recordUse(s *engine.Script) bool {
	now := reg.sources.added.Load() + 1 // +1, so that it differs from a new Script's LastUse of 0
	return s.LastUse.Load() != now && s.LastUse.Swap(now) != now
}

// Learn records a script that another node will run. It does not compile, so it is cheap enough for an event loop. The
// stored source may thus be invalid, in which case [Registry.Script] returns nil for it.
func (reg *Registry) Learn(text []byte) {
	if len(text) > engine.MaxSource {
		return
	}
	if s := reg.inline.Known(text); s != nil {
		if reg.recordUse(s) {
			reg.sources.put(s.SHA, source{text: s.Source})
		}
		return
	}
	var digest [digestLen]byte
	raw := sha1.Sum(text)
	hex.Encode(digest[:], raw[:])
	if !reg.sources.touch(digest[:]) {
		reg.sources.put(string(digest[:]), source{text: string(text)})
	}
}

// Script returns the script with the given SHA1 digest, or nil if this node does not know it.
func (reg *Registry) Script(digest []byte) *engine.Script {
	s := reg.inline.Script(digest)
	if s == nil {
		if src, ok := reg.sources.get(digest); ok {
			s, _ = reg.inline.Compile([]byte(src.text))
		}
	}
	if s != nil && reg.recordUse(s) {
		reg.sources.touch([]byte(s.SHA)) // put would undo a concurrent SCRIPT FLUSH
	}
	return s
}

// Source returns the text of the script with the given SHA1 digest, if this node knows it.
func (reg *Registry) Source(digest []byte) (text string, ok bool) {
	src, ok := reg.sources.get(digest)
	return src.text, ok
}

// Snapshot holds scripts and functions as of one moment, unaffected by later changes.
type Snapshot struct {
	*Functions
	registry *Registry
	texts    map[string]string // by digest, in the caller's spelling
}

// Snapshot captures all functions, and the scripts with the given digests.
func (reg *Registry) Snapshot(digests [][]byte) *Snapshot {
	k := &Snapshot{Functions: reg.Functions(), registry: reg, texts: map[string]string{}}
	reg.sources.RLock()
	defer reg.sources.RUnlock()
	for _, digest := range digests {
		if src, ok := reg.sources.list[strings.ToLower(string(digest))]; ok {
			k.texts[string(digest)] = src.text
		}
	}
	return k
}

// Script is like [Registry.Script], but falls back to compiling the captured source, which may be slow.
func (snap *Snapshot) Script(digest []byte) *engine.Script {
	s := snap.registry.Script(digest)
	if text, ok := snap.texts[string(digest)]; s == nil && ok {
		s, _ = engine.Compile(text) // bypass the cache, so that a flushed script stays flushed
	}
	return s
}

// put adds a script, or marks it as the most recently used one. It reports whether the script is there now.
func (s *sources) put(digest string, src source) bool {
	s.Lock()
	defer s.Unlock()
	old, known := s.list[digest]
	switch {
	case old.loaded:
		return true
	case src.loaded && !s.memory.Admits(src.bytes()):
		return false
	case known && src.loaded:
		s.evict(old.entry)
	case known:
		s.lru.MoveToBack(old.entry)
		return true
	}
	if !src.loaded {
		for limit := s.evictableBytes(); s.evictable+src.bytes() > limit && s.lru.Len() > 0; {
			s.evict(s.lru.Front())
		}
		src.entry = s.lru.PushBack(digest)
		s.evictable += src.bytes()
	}
	s.list[digest] = src
	s.charge(src.bytes())
	s.added.Add(1)
	return true
}

// putFromPeer adds a script that another node has accepted. If there is no memory to keep it for good, it is evictable,
// so that EVALSHA works through this node too.
func (s *sources) putFromPeer(text []byte, loaded bool) {
	digest, src := digestOf(text), source{text: string(text), loaded: loaded}
	if !s.put(digest, src) {
		s.put(digest, source{text: src.text})
	}
}

// evict removes the script of an element of s.lru. The caller must hold the lock.
func (s *sources) evict(entry *list.Element) {
	digest := s.lru.Remove(entry).(string)
	size := s.list[digest].bytes()
	delete(s.list, digest)
	s.evictable -= size
	s.charge(-size)
}

func (s *sources) charge(bytes int) {
	s.bytes += bytes
	s.memory.Add(bytes)
}

// touch marks a script as the most recently used one, and reports whether it is there.
func (s *sources) touch(digest []byte) bool {
	s.Lock()
	defer s.Unlock()
	src, known := s.list[string(digest)]
	if src.entry != nil {
		s.lru.MoveToBack(src.entry)
	}
	return known
}

// get looks up a script by its digest, ignoring case.
func (s *sources) get(digest []byte) (src source, ok bool) {
	if len(digest) != digestLen {
		return source{}, false
	}
	var low [digestLen]byte
	for i, c := range digest {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		low[i] = c
	}
	s.RLock()
	defer s.RUnlock()
	src, ok = s.list[string(low[:])]
	return src, ok
}

// flush removes all scripts, unless a flush with this or a higher number has been applied.
func (reg *Registry) flush(count uint64) {
	s := &reg.sources
	s.Lock()
	defer s.Unlock()
	if count <= s.flushes {
		return
	}
	s.flushes = count
	s.list, s.evictable = map[string]source{}, 0
	s.lru.Init()
	s.charge(-s.bytes)
	reg.inline.Flush()
}

// page adds the scripts whose digests sort after the given one, in order, up to maxBytes but at least one.
func (s *sources) page(a *Response, after string, maxBytes int) {
	s.RLock()
	defer s.RUnlock()
	var digests []string
	for digest := range s.list {
		if digest > after {
			digests = append(digests, digest)
		}
	}
	slices.Sort(digests)
	for _, digest := range digests {
		src := s.list[digest]
		if maxBytes -= len(src.text); maxBytes < 0 && len(a.Sources) > 0 {
			break
		}
		a.add(src)
	}
}

func digestOf(source []byte) string {
	digest := sha1.Sum(source)
	return hex.EncodeToString(digest[:])
}

// Load sends a script to all nodes, waits for them, and returns its digest. The error is a reply without the '-'.
func (reg *Registry) Load(text []byte) (digest string, err error) {
	text = text[:min(len(text), engine.MaxSource+1)] // enough for the error
	digest = digestOf(text)
	src, _ := reg.sources.get([]byte(digest))
	if !src.loaded { // only to check it: the code would displace that of scripts in use
		if _, err := engine.Compile(string(text)); err != nil {
			return "", err
		}
		src = source{text: string(text), loaded: true}
	}
	if !reg.sources.put(digest, src) {
		return "", errFull
	}
	reg.broadcast(reg.opt.Context, &Request{Put: text}, func(*Response) {})
	return digest, nil
}

// Exist reports which scripts the cluster knows. It may ask the other nodes.
func (reg *Registry) Exist(digests [][]byte) []bool {
	reg.fetch(reg.opt.Context, digests)
	exist := make([]bool, len(digests))
	for i, digest := range digests {
		src, known := reg.sources.get(digest)
		// Learn may store invalid source
		exist[i] = known && (src.loaded || reg.scriptThrottled(reg.opt.Context, digest) != nil)
	}
	return exist
}

// Flush removes all scripts from all nodes.
func (reg *Registry) Flush() {
	for newest := uint64(0); ; {
		reg.sources.RLock()
		// The increment is random, so that two nodes flushing concurrently do not ignore each other's flush.
		count := max(newest, reg.sources.flushes) + 1 + rand.Uint64N(1<<20)
		reg.sources.RUnlock()
		reg.flush(count)
		newest = count
		reg.broadcast(reg.opt.Context, &Request{Flushes: count}, func(a *Response) { newest = max(newest, a.Flushes) })
		if newest == count {
			return
		}
		// This node had missed flushes, so its peers ignored the number as stale. Retry with a higher one.
	}
}

// maxWanted limits the digests in one request.
const maxWanted = 1000

// fetch requests the scripts that this node lacks from the other nodes, and stores them.
func (reg *Registry) fetch(ctx context.Context, digests [][]byte) {
	for batch := range slices.Chunk(digests, maxWanted) {
		// A response is limited to pageBytes, so repeat the request while it makes progress.
		for before := len(batch) + 1; ; {
			var want []string
			for _, digest := range batch {
				if _, known := reg.sources.get(digest); !known && len(digest) == digestLen {
					want = append(want, string(digest))
				}
			}
			if len(want) == 0 || len(want) >= before {
				break
			}
			before = len(want)
			reg.broadcast(ctx, &Request{Want: want}, reg.storeSources)
		}
	}
}

// storeSources stores the scripts in a response, unless it predates the last flush.
func (reg *Registry) storeSources(a *Response) {
	reg.flush(a.Flushes)
	reg.sources.RLock()
	old := a.Flushes < reg.sources.flushes
	reg.sources.RUnlock()
	if old {
		return
	}
	for i, text := range a.Sources {
		if len(text) <= engine.MaxSource {
			reg.sources.putFromPeer(text, i < len(a.Loaded) && a.Loaded[i])
		}
	}
}
