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
)

// sources are the scripts that a node knows.
type sources struct {
	sync.RWMutex
	list    map[string]source // by lower-case hex SHA1 digest
	lru     list.List         // digests of the evictable scripts, least recently used first
	added   atomic.Uint64     // how many scripts have been added; see [Registry.isStale]
	bytes   int
	flushes uint64 // increased by each SCRIPT FLUSH, so that nodes can detect a missed one
}

// source is the text of a script.
type source struct {
	text string
	// loaded is set by SCRIPT LOAD. Other scripts are evictable, since a client may embed its data in each EVAL.
	loaded bool
	entry  *list.Element // in lru; nil if it is loaded
}

const (
	// maxSources bounds the scripts of the cluster, in bytes.
	maxSources = 64 << 20
	// sourceBytes is the memory overhead of a script, excluding its text.
	sourceBytes = 200
	// digestLen is the length of a SHA1 digest in hex.
	sumLen = 2 * sha1.Size
)

var errFull = errors.New("ERR too many scripts are loaded. SCRIPT FLUSH removes them all")

// Compile returns the script with that source. The error is a reply, without its '-'.
func (n *Registry) Compile(text []byte) (*engine.Script, error) {
	s, err := n.quick.Compile(text)
	if err == nil && n.isStale(s) {
		n.sources.put(s.SHA, source{text: s.Source}) // if the registry is full, EVALSHA will not find it
	}
	return s, err
}

// isStale reports whether a use of a compiled script has to update the LRU order. That takes a lock, so it happens only
// if other scripts were added since the script's last use.
func (n *Registry) isStale(s *engine.Script) bool {
	now := n.sources.added.Load() + 1 // a new Script has 0
	return s.LastUse.Load() != now && s.LastUse.Swap(now) != now
}

// Learn records a script that another node will run. It does not compile, so it is cheap enough for an event loop. The
// stored source may thus be invalid, in which case [Registry.Script] returns nil for it.
func (n *Registry) Learn(text []byte) {
	if len(text) > engine.MaxSource {
		return
	}
	if s := n.quick.Known(text); s != nil {
		if n.isStale(s) {
			n.sources.put(s.SHA, source{text: s.Source})
		}
		return
	}
	var sum [sumLen]byte
	digest := sha1.Sum(text)
	hex.Encode(sum[:], digest[:])
	if !n.sources.touch(sum[:]) {
		n.sources.put(string(sum[:]), source{text: string(text)})
	}
}

// Script returns the script with the given SHA1 digest, or nil if this node does not know it.
func (n *Registry) Script(sum []byte) *engine.Script {
	s := n.quick.Script(sum)
	if s == nil {
		if src, ok := n.sources.get(sum); ok {
			s, _ = n.quick.Compile([]byte(src.text))
		}
	}
	if s != nil && n.isStale(s) {
		n.sources.touch([]byte(s.SHA)) // put would undo a concurrent SCRIPT FLUSH
	}
	return s
}

// Source returns the text of the script with the given SHA1 digest, if this node knows it.
func (n *Registry) Source(sum []byte) (text string, ok bool) {
	src, ok := n.sources.get(sum)
	return src.text, ok
}

// Snapshot holds scripts and functions as of one moment, unaffected by later changes.
type Kept struct {
	*Functions
	n     *Registry
	texts map[string]string // by digest, in the caller's spelling
}

// Snapshot captures all functions, and the scripts with the given digests.
func (n *Registry) Keep(sums [][]byte) *Kept {
	k := &Kept{Functions: n.Functions(), n: n, texts: map[string]string{}}
	n.sources.RLock()
	defer n.sources.RUnlock()
	for _, sum := range sums {
		if src, ok := n.sources.list[strings.ToLower(string(sum))]; ok {
			k.texts[string(sum)] = src.text
		}
	}
	return k
}

// Script is like [Registry.Script], but falls back to compiling the captured source, which may be slow.
func (k *Kept) Script(sum []byte) *engine.Script {
	s := k.n.Script(sum)
	if text, ok := k.texts[string(sum)]; s == nil && ok {
		s, _ = engine.Compile(text) // bypass the cache, so that a flushed script stays flushed
	}
	return s
}

// put adds a script, or marks it as the most recently used one. It reports whether the script is there now.
func (s *sources) put(sum string, src source) bool {
	s.Lock()
	defer s.Unlock()
	if old, known := s.list[sum]; known {
		switch {
		case old.loaded:
		case src.loaded:
			s.lru.Remove(old.entry)
			s.list[sum] = src
		default:
			s.lru.MoveToBack(old.entry)
		}
		return true
	}
	size := len(src.text) + sourceBytes
	for s.bytes+size > maxSources && s.lru.Len() > 0 {
		oldest := s.lru.Remove(s.lru.Front()).(string)
		s.bytes -= len(s.list[oldest].text) + sourceBytes
		delete(s.list, oldest)
	}
	if s.bytes+size > maxSources {
		return false
	}
	if !src.loaded {
		src.entry = s.lru.PushBack(sum)
	}
	s.list[sum] = src
	s.bytes += size
	s.added.Add(1)
	return true
}

// touch marks a script as the most recently used one, and reports whether it is there.
func (s *sources) touch(sum []byte) bool {
	s.Lock()
	defer s.Unlock()
	src, known := s.list[string(sum)]
	if src.entry != nil {
		s.lru.MoveToBack(src.entry)
	}
	return known
}

// get looks up a script by its digest, ignoring case.
func (s *sources) get(sum []byte) (src source, ok bool) {
	if len(sum) != sumLen {
		return source{}, false
	}
	var low [sumLen]byte
	for i, c := range sum {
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
func (n *Registry) flush(count uint64) {
	s := &n.sources
	s.Lock()
	defer s.Unlock()
	if count <= s.flushes {
		return
	}
	s.flushes = count
	clear(s.list)
	s.lru.Init()
	s.bytes = 0
	n.quick.Flush()
	n.patient.Flush()
}

// page adds the scripts whose digests sort after the given one, in order, up to maxBytes but at least one.
func (s *sources) page(a *Answer, after string, most int) {
	s.RLock()
	defer s.RUnlock()
	var sums []string
	for sum := range s.list {
		if sum > after {
			sums = append(sums, sum)
		}
	}
	slices.Sort(sums)
	for _, sum := range sums {
		src := s.list[sum]
		if most -= len(src.text); most < 0 && len(a.Sources) > 0 {
			break
		}
		a.add(src)
	}
}

func sumOf(source []byte) string {
	sum := sha1.Sum(source)
	return hex.EncodeToString(sum[:])
}

// Load sends a script to all nodes, waits for them, and returns its digest. The error is a reply without the '-'.
func (n *Registry) Load(text []byte) (sum string, err error) {
	s, err := n.patient.Compile(text)
	if err != nil {
		return "", err
	}
	if !n.sources.put(s.SHA, source{text: s.Source, loaded: true}) {
		return "", errFull
	}
	n.others(n.opt.Context, &Question{Put: text}, func(*Answer) {})
	return s.SHA, nil
}

// Exist reports which scripts the cluster knows. It may ask the other nodes.
func (n *Registry) Exist(sums [][]byte) []bool {
	n.find(n.opt.Context, sums)
	exist := make([]bool, len(sums))
	for i, sum := range sums {
		src, known := n.sources.get(sum)
		exist[i] = known && (src.loaded || n.scriptInTurn(n.opt.Context, sum) != nil) // see Learn
	}
	return exist
}

// Flush removes all scripts from all nodes.
func (n *Registry) Flush() {
	for newest := uint64(0); ; {
		n.sources.RLock()
		// The increment is random, so that two nodes flushing concurrently do not ignore each other's flush.
		count := max(newest, n.sources.flushes) + 1 + rand.Uint64N(1<<20)
		n.sources.RUnlock()
		n.flush(count)
		newest = count
		n.others(n.opt.Context, &Question{Flushes: count}, func(a *Answer) { newest = max(newest, a.Flushes) })
		if newest == count {
			return
		}
		// This node had missed flushes, so its peers ignored the number as stale. Retry with a higher one.
	}
}

// maxWanted limits the digests in one request.
const maxWanted = 1000

// fetch requests the scripts that this node lacks from the other nodes, and stores them.
func (n *Registry) find(ctx context.Context, sums [][]byte) {
	for batch := range slices.Chunk(sums, maxWanted) {
		// A response is limited to pageBytes, so repeat the request while it makes progress.
		for before := len(batch) + 1; ; {
			var want []string
			for _, sum := range batch {
				if _, known := n.sources.get(sum); !known && len(sum) == sumLen {
					want = append(want, string(sum))
				}
			}
			if len(want) == 0 || len(want) >= before {
				break
			}
			before = len(want)
			n.others(ctx, &Question{Want: want}, n.takeSources)
		}
	}
}

// storeSources stores the scripts in a response, unless it predates the last flush.
func (n *Registry) takeSources(a *Answer) {
	n.flush(a.Flushes)
	n.sources.RLock()
	old := a.Flushes < n.sources.flushes
	n.sources.RUnlock()
	if old {
		return
	}
	for i, text := range a.Sources {
		if len(text) <= engine.MaxSource {
			n.sources.put(sumOf(text), source{text: string(text), loaded: i < len(a.Loaded) && a.Loaded[i]})
		}
	}
}
