package replication

import (
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// keyspace is a fake Source and Target. Its values are string lists, and its commands are not idempotent.
type keyspace struct {
	t     testing.TB
	slots [ring.Slots]*testSlot

	cleared  func(slot uint16) // called by Clear
	expected []string          // arguments of PrefetchKeys, as "slot db name"
	syncErr  error             // result of FinishSync
	lost     []string          // arguments of Diverged
	buffers  []*testBuffer
	hints    []AccessHint // arguments of ApplyHints
}

type testSlot struct {
	sync.Mutex
	held bool
	dbs  [16]map[string][]string
}

func newKeyspace(t testing.TB) *keyspace { return &keyspace{t: t, cleared: func(uint16) {}} }

// at returns a slot, creating it on first use. Concurrent tests must create their slots in advance.
func (k *keyspace) at(slot uint16) *testSlot {
	if k.slots[slot] == nil {
		k.slots[slot] = new(testSlot)
	}
	return k.slots[slot]
}

func (k *keyspace) Lock(slot uint16) {
	s := k.at(slot)
	s.Lock()
	s.held = true
}

func (k *keyspace) Unlock(slot uint16) {
	s := k.at(slot)
	s.held = false
	s.Unlock()
}

// held returns a slot, and panics unless it is latched.
func (k *keyspace) held(slot uint16) *testSlot {
	s := k.at(slot)
	if !s.held {
		panic("a slot is used without its lock")
	}
	return s
}

func (k *keyspace) Clear(slot uint16) {
	k.cleared(slot)
	k.held(slot).dbs = [16]map[string][]string{}
}

func (k *keyspace) BeginScan(slot uint16) int { return len(k.held(slot).dbs[0]) }

func (k *keyspace) Reserve(slot uint16, _ int) { k.held(slot) }

type testBuffer struct {
	bytes     []byte
	discarded bool
}

func (p *testBuffer) Bytes() []byte  { return p.bytes }
func (p *testBuffer) SetWritten(int) {}
func (p *testBuffer) Discard()       { p.discarded = true }

// hugeBuffer uses physical memory only where it is written.
var hugeBuffer = sync.OnceValue(func() []byte { return make([]byte, MaxEffect) })

func (k *keyspace) NewValueBuffer(bytes int) ValueBuffer {
	if bytes > 16<<20 { // only the fuzzer asks for this much
		return &testBuffer{bytes: hugeBuffer()[:bytes]}
	}
	p := &testBuffer{bytes: make([]byte, bytes)}
	k.buffers = append(k.buffers, p)
	return p
}

var errUnknown = errors.New("unknown effect")

func (k *keyspace) PrefetchKeys(keys []Key) {
	for _, key := range keys {
		k.expected = append(k.expected, fmt.Sprintf("%d %d %s", key.Slot, key.DB, key.Name))
	}
}

// Check rejects the command NEWER.
func (k *keyspace) Check(slot uint16, args [][]byte) error {
	k.held(slot)
	if string(args[0]) == "NEWER" {
		return errUnknown
	}
	return nil
}

func (k *keyspace) FinishSync(slot uint16) error {
	k.held(slot)
	return k.syncErr
}

func (k *keyspace) Diverged(slot uint16, why error) {
	k.held(slot)
	k.lost = append(k.lost, fmt.Sprintf("%d: %v", slot, why))
}

func (*keyspace) Retain(p []byte) []byte { return append([]byte{}, p...) }

func (k *keyspace) ApplyLate(slot uint16, db int, args [][]byte) error {
	return k.Apply(slot, db, args, false)
}

func (k *keyspace) Apply(slot uint16, db int, args [][]byte, _ bool) error {
	words := make([]string, len(args))
	for i, a := range args {
		words[i] = string(a)
	}
	return k.held(slot).apply(db, words)
}

func (k *keyspace) ApplyHints(_ HintHeader, hints []AccessHint) { k.hints = append(k.hints, hints...) }

func (k *keyspace) LoadDensity(slot uint16, db int, images []byte) error {
	return k.Load(slot, db, false, images)
}

func (*keyspace) DensityToLRU([]byte) {}

// Load reads images that are SET commands, one per line.
func (k *keyspace) Load(slot uint16, db int, _ bool, images []byte) error {
	s := k.held(slot)
	for line := range strings.Lines(string(images)) {
		w := strings.Split(strings.TrimSuffix(line, "\n"), " ")
		if len(w) < 2 || w[0] != "SET" {
			return errUnknown
		}
		if err := s.apply(db, w); err != nil {
			return err
		}
	}
	return nil
}

func (s *testSlot) apply(db int, w []string) error {
	if s.dbs[db] == nil {
		s.dbs[db] = map[string][]string{}
	}
	d := s.dbs[db]
	switch w[0] {
	case "SET":
		d[w[1]] = slices.Clone(w[2:])
	case "DEL":
		delete(d, w[1])
	case "RPUSH":
		d[w[1]] = append(d[w[1]], w[2:]...)
	case "LTRIM": // keeps the first n elements
		n, _ := strconv.Atoi(w[2])
		d[w[1]] = d[w[1]][:min(n, len(d[w[1]]))]
	case "LREM":
		d[w[1]] = slices.DeleteFunc(slices.Clone(d[w[1]]), func(v string) bool { return v == w[2] })
	case "RENAME":
		if v, ok := d[w[1]]; ok {
			d[w[2]] = v
			delete(d, w[1])
		}
	case "SWAPDB":
		a, _ := strconv.Atoi(w[1])
		b, _ := strconv.Atoi(w[2])
		s.dbs[a], s.dbs[b] = s.dbs[b], s.dbs[a]
	case "FLUSHDB":
		s.dbs[db] = nil
	case "FLUSHALL":
		s.dbs = [16]map[string][]string{}
	default:
		return errUnknown
	}
	for key, v := range s.dbs[db] {
		if len(v) == 0 {
			delete(s.dbs[db], key)
		}
	}
	return nil
}

func cursorOf(db int, key string) uint64 {
	h := fnv.New64a()
	fmt.Fprint(h, key)
	return uint64(db)<<56 | h.Sum64()>>8
}

func (k *keyspace) Scan(slot uint16, cursor uint64, dst []byte, budget int) (out []byte, next uint64, done bool) {
	s := k.held(slot)
	type entry struct {
		at  uint64
		db  int
		key string
	}
	var all []entry
	for db, d := range s.dbs {
		for key := range d {
			if at := cursorOf(db, key); at >= cursor {
				all = append(all, entry{at, db, key})
			}
		}
	}
	slices.SortFunc(all, func(a, b entry) int {
		if a.at < b.at {
			return -1
		}
		return 1
	})
	start, images := len(dst), -1
	for _, e := range all {
		if len(dst)-start >= budget {
			return dst, e.at, false
		}
		w := append([]string{"SET", e.key}, s.dbs[e.db][e.key]...)
		if e.at%3 == 0 {
			dst = AppendEffect(dst, slot, e.db, words(w...), writeid.ID{}, nil)
		} else {
			dst, images = AppendImage(dst, images, slot, e.db, false, []byte(strings.Join(w, " ")+"\n"))
		}
	}
	return dst, 0, true
}

func words(w ...string) [][]byte {
	args := make([][]byte, len(w))
	for i := range w {
		args[i] = []byte(w[i])
	}
	return args
}

// text returns a slot's contents in canonical form.
func (k *keyspace) text(slot uint16) string {
	var b strings.Builder
	for db, d := range k.at(slot).dbs {
		for _, key := range slices.Sorted(maps.Keys(d)) {
			fmt.Fprintf(&b, "%d %s=%s\n", db, key, strings.Join(d[key], ","))
		}
	}
	return b.String()
}

// effects runs the command w and returns its effects, rewritten as a full sync requires if syncing is set.
func (k *keyspace) effects(slot uint16, db int, syncing bool, w ...string) (effects [][]string) {
	s := k.held(slot)
	before := s.dbs[db][w[min(1, len(w)-1)]]
	if err := s.apply(db, w); err != nil {
		panic(err)
	}
	switch {
	case !syncing, w[0] == "SWAPDB", w[0] == "FLUSHALL", w[0] == "FLUSHDB":
		return [][]string{w}
	case w[0] == "RENAME" && before == nil:
		return [][]string{{"DEL", w[1]}}
	case w[0] == "RENAME":
		return [][]string{append([]string{"SET", w[2]}, before...), {"DEL", w[1]}}
	case s.dbs[db][w[1]] == nil:
		return [][]string{{"DEL", w[1]}}
	}
	return [][]string{w}
}
