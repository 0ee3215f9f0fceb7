package algebra

import (
	"hash/maphash"
	"strconv"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// ScoredList accumulates the members of a result.
type ScoredList struct {
	Members []store.Scored
	digits  []byte // backs the text of integer members
}

// Add appends a member. It does not copy a string.
func (l *ScoredList) Add(e store.Element, score float64) {
	text := e.Str
	if e.IsInt {
		from := len(l.digits)
		l.digits = strconv.AppendInt(l.digits, e.Int, 10)
		text = l.digits[from:len(l.digits):len(l.digits)]
	}
	l.Members = longcopy.Push(l.Members, store.Scored{Member: text, Score: score})
}

// memberTable is a list of distinct members with a linear-probing hash index.
type memberTable struct {
	ScoredList
	seed    maphash.Seed
	buckets []uint32 // index into members plus 1, or 0 if empty; a power of two long, and at most half full
}

// merge inserts a member, or aggregates score into its existing score.
func (t *memberTable) merge(e store.Element, score float64, g Aggregate) {
	if 2*len(t.Members) >= len(t.buckets) {
		t.grow()
	}
	var digits [20]byte // fits any int64 in decimal
	text := e.Str
	if e.IsInt {
		text = strconv.AppendInt(digits[:0], e.Int, 10)
	}
	i := t.bucket(text)
	for ; t.buckets[i] != 0; i = (i + 1) & (len(t.buckets) - 1) {
		if m := &t.Members[t.buckets[i]-1]; string(m.Member) == string(text) {
			m.Score = g.join(m.Score, score)
			return
		}
	}
	t.Add(e, score)
	t.buckets[i] = uint32(len(t.Members))
}

// each calls fn with the members until fn returns false.
func (t *memberTable) each(fn func(store.Element, float64) bool) {
	for i := range t.Members {
		if !fn(store.Element{Str: t.Members[i].Member}, t.Members[i].Score) {
			return
		}
	}
}

func (t *memberTable) score(text []byte) (float64, bool) {
	if at := t.index(text); at >= 0 {
		return t.Members[at].Score, true
	}
	return 0, false
}

// index returns the position of a member, or -1.
func (t *memberTable) index(text []byte) int {
	if t.buckets == nil {
		t.grow()
	}
	for i := t.bucket(text); t.buckets[i] != 0; i = (i + 1) & (len(t.buckets) - 1) {
		if at := int(t.buckets[i] - 1); string(t.Members[at].Member) == string(text) {
			return at
		}
	}
	return -1
}

func (t *memberTable) bucket(text []byte) int {
	return int(maphash.Bytes(t.seed, text) & uint64(len(t.buckets)-1))
}

func (t *memberTable) grow() {
	const least = 64
	members := len(t.Members)
	if t.buckets == nil {
		t.seed = maphash.MakeSeed()
		members = cap(t.Members) // the list may be presized, or filled without indexing
	}
	size := max(least, 2*len(t.buckets))
	for size <= 2*members {
		size *= 2
	}
	t.buckets = make([]uint32, size)
	for n := range t.Members {
		i := t.bucket(t.Members[n].Member)
		for t.buckets[i] != 0 {
			i = (i + 1) & (len(t.buckets) - 1)
		}
		t.buckets[i] = uint32(n + 1)
	}
}
