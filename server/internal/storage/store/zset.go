package store

import (
	"math"
	"sort"

	"github.com/ringcache/ringcache/internal/listpack"
)

var infinity = math.Inf(1)

// Zset is a mutable handle to a sorted set key. It is valid under the slot's latch, until the key is changed by other
// means. Small sets are edited in place. A caller that removes the last member must delete the key.
type Zset struct {
	Scores
	ks  *Keyspace
	r   Ref
	it  Item
	now int64

	batch batch // see Reserve
}

// OpenZset returns a handle for r, whose item must be a sorted set or absent. The caller must hold the latch.
func (ks *Keyspace) OpenZset(r Ref, it Item, now int64) Zset {
	return Zset{Scores: ScoresOf(it), ks: ks, r: r, it: it, now: now}
}

// Item returns the key's current item.
func (z *Zset) Item() Item { return z.it }

// Reserve declares the alternating scores and members that will be added, so that a new set is allocated once.
func (z *Zset) Reserve(pairs [][]byte) {
	if !z.it.Exists() {
		z.batch = batchOf(pairs, 2)
	}
}

// AddMode holds ZADD's options.
type AddMode uint8

// Bits of an AddMode.
const (
	AddNX   AddMode = 1 << iota // new members only
	AddXX                       // existing members only
	AddGT                       // only raise scores; new members are still added
	AddLT                       // only lower scores; new members are still added
	AddIncr                     // increment the score, which starts at 0 for a new member
)

// AddResult is what Add did.
type AddResult uint8

// The results of Add.
const (
	AddSkipped AddResult = iota // the mode forbids the change
	AddSame                     // the score is unchanged
	AddUpdated
	AddNew
	AddNaN // the sum is NaN, so nothing changed
)

// Add sets or increments a member's score. f must not be NaN. It returns the new score, unless AddSkipped or AddNaN.
func (z *Zset) Add(member []byte, f float64, mode AddMode) (float64, AddResult) {
	if z.large != nil {
		return z.addLarge(member, f, mode)
	}
	if z.small == nil {
		if mode&AddXX != 0 {
			return 0, AddSkipped
		}
		z.create(member, f)
		return f, AddNew
	}
	if pos, ok := z.small.Find(listpack.HeaderSize, 1, member); ok {
		f, res := rescore(scoreAfter(z.small, pos), f, mode)
		if res == AddUpdated {
			z.cut(pos, 1)
			z.insert(member, f)
		}
		return f, res
	}
	switch t := z.ks.Thresholds(); {
	case mode&AddXX != 0:
		return 0, AddSkipped
	case !z.oversized && t.fitsPackedZset(z.small, member):
	case staysPacked(z.Len()+1, t.ZsetEntries, len(z.small)+scoredSize(member)):
		z.it.markOversized()
		z.oversized = true
	default:
		z.enlarge()
		return z.addLarge(member, f, mode)
	}
	z.insert(member, f)
	return f, AddNew
}

// fitsPackedZset reports whether a listpack sorted set stays within the thresholds when member is added.
func (t *Thresholds) fitsPackedZset(p Packed, member []byte) bool {
	return p.Len()/2 < t.ZsetEntries && len(member) <= t.ZsetValue && p.Fits(len(member)+listpack.MaxOverhead+maxScoreText)
}

// rescore applies f and mode to an existing score.
func rescore(was, f float64, mode AddMode) (float64, AddResult) {
	if mode&AddNX != 0 {
		return 0, AddSkipped
	}
	if mode&AddIncr != 0 {
		if f += was; math.IsNaN(f) {
			return 0, AddNaN
		}
	}
	switch {
	case mode&AddLT != 0 && f >= was || mode&AddGT != 0 && f <= was:
		return 0, AddSkipped
	case f == was:
		return f, AddSame
	}
	return f, AddUpdated
}

func (z *Zset) addLarge(member []byte, f float64, mode AddMode) (float64, AddResult) {
	hash := z.large.Hash(member)
	it := z.large.Find(hash, member)
	res := AddNew
	if it.Exists() {
		if f, res = rescore(entryScore(it.e), f, mode); res != AddUpdated {
			return f, res
		}
	} else if mode&AddXX != 0 {
		return 0, AddSkipped
	}
	z.large.put(hash, it, member, f)
	z.large.syncUsage(z.r)
	return f, res
}

// scoredSize bounds the size of a member and its score in an oversized listpack.
func scoredSize(member []byte) int {
	return packedSize(member) + binaryScoreLen + listpack.MinElementSize
}

// create creates the key with one member.
func (z *Zset) create(member []byte, f float64) {
	t, enc := z.ks.Thresholds(), EncListpack
	if t.ZsetEntries < 1 || len(member) > t.ZsetValue {
		enc = EncSkiplist
	}
	if enc == EncSkiplist && !z.batch.staysPacked(t.ZsetEntries, listpack.FrameSize+scoredSize(member)) {
		l := z.ks.newLargeZset(z.r.Slot)
		l.put(l.Hash(member), Item{}, member, f)
		z.setLarge(l)
		return
	}
	var text [maxScoreText]byte
	m, score := listpack.Encode(member), packScore(&text, f, enc == EncSkiplist)
	z.it = z.ks.createPacked(z.r, TypeZset, enc, listpack.FrameSize+m.Size()+score.Size(), z.batch, z.now)
	appendPair(Packed(z.it.e.stored()[:listpack.FrameSize]), m, score)
	z.Scores = ScoresOf(z.it)
}

// insert adds a new member to a small set, in sort order.
func (z *Zset) insert(member []byte, f float64) {
	p := z.small
	pos := z.insertPos(member, f)
	var text [maxScoreText]byte
	m, score := listpack.Encode(member), packScore(&text, f, z.oversized)
	size := m.Size() + score.Size()
	was, n := len(p), p.Len()
	z.it = z.ks.resizePacked(z.r, z.it, was+size)
	b := z.it.e.stored()
	copy(b[int(pos)+size:], b[pos:was])
	m.Put(b[pos:])
	score.Put(b[int(pos)+m.Size():])
	z.small = b
	z.small.Recount(n + 2)
}

func (s *Scores) insertPos(member []byte, f float64) Pos {
	p := s.small
	pos, _ := s.search(func(pos Pos) bool {
		was := scoreAfter(p, pos)
		return was < f || was == f && compareElement(p.At(pos), member) < 0
	})
	return pos
}

// search returns the position and rank of the first member for which before is false, in a small set.
func (s *Scores) search(before func(pos Pos) bool) (pos Pos, rank int) {
	p := s.small
	if !s.oversized {
		return bisectPacked(p, before)
	}
	for pos = p.First(); !p.AtEnd(pos) && before(pos); rank++ {
		pos = p.After(p.After(pos))
	}
	return pos, rank
}

// bisectPacked implements search for scores in decimal text, which are slow to parse. It walks all members, but calls
// before on only a few.
func bisectPacked(p Packed, before func(pos Pos) bool) (pos Pos, rank int) {
	var marks [64]Pos // positions of every stride-th member
	n := p.Len() / 2
	stride := n/len(marks) + 1
	pos = p.First()
	marked := 0
	for i, next := 0, 0; i < n; i++ {
		if i == next {
			marks[marked] = pos
			marked++
			next += stride
		}
		pos = p.After(p.After(pos))
	}
	marked = sort.Search(marked, func(i int) bool { return !before(marks[i]) })
	if marked == 0 {
		return p.First(), 0
	}
	rank = (marked - 1) * stride
	for pos = marks[marked-1]; rank < n && before(pos); rank++ {
		pos = p.After(p.After(pos))
	}
	return pos, rank
}

// cut removes n members at pos from a small set. It does not resize the entry: shrink or insert must follow.
func (z *Zset) cut(pos Pos, n int) {
	p := z.small
	next, left := pos, p.Len()-2*n
	for range 2 * n {
		next = p.After(next)
	}
	z.small = append(p[:pos], p[next:]...)
	z.small.Recount(left)
}

// shrink resizes the entry after cut.
func (z *Zset) shrink() {
	if z.small.Count() == 0 {
		return // the caller is about to delete the key
	}
	z.it = z.ks.resizePacked(z.r, z.it, len(z.small))
	z.small = z.it.e.stored()
}

// Remove removes a member, and reports whether it existed.
func (z *Zset) Remove(member []byte) bool {
	switch {
	case z.large != nil:
		hash := z.large.Hash(member)
		it := z.large.Find(hash, member)
		if !it.Exists() {
			return false
		}
		z.large.drop(hash, it)
		z.large.syncUsage(z.r)
		return true
	case z.small != nil:
		pos, ok := z.small.Find(listpack.HeaderSize, 1, member)
		if ok {
			z.cut(pos, 1)
			z.shrink()
		}
		return ok
	}
	return false
}

// RemoveRange removes ranks [rank, rank+n), which must exist.
func (z *Zset) RemoveRange(rank, n int) {
	switch {
	case n == 0:
	case z.large != nil:
		z.large.dropRanks(rank, n)
		z.large.syncUsage(z.r)
	default:
		pos, _ := z.small.Seek(2 * rank)
		z.cut(pos, n)
		z.shrink()
	}
}

// enlarge converts a small set to the large form.
func (z *Zset) enlarge() {
	l := z.ks.newLargeZset(z.r.Slot)
	var digits [maxIntLen]byte
	it := z.Range(0, z.Len(), false)
	for {
		e, f, ok := it.Next()
		if !ok {
			break
		}
		name := e.Text(&digits)
		l.put(l.Hash(name), Item{}, name, f)
	}
	z.setLarge(l)
}

// setLarge stores l under the key, keeping the expiry.
func (z *Zset) setLarge(l *largeZset) {
	at := int64(0)
	if z.it.Exists() {
		at = z.it.ExpireAt()
	}
	z.it = z.ks.SetObject(z.r, z.it, l, at, z.now)
	l.markAccounted()
	z.Scores = Scores{large: l}
}

// Scored is a member and its score.
type Scored struct {
	Member []byte
	Score  float64
}

// StoreScored is Set for a sorted set. members must be distinct and not empty. They may be in any order, and may alias
// stored sets, including r's. large forces the large encoding.
func (ks *Keyspace) StoreScored(r Ref, it Item, members []Scored, large bool, at, now int64) Item {
	SortScored(members)
	t := ks.Thresholds()
	// size takes each score at its shortest. A set that was packed at its source is then packed here too, however its
	// scores were stored there. Otherwise a restart or a full sync could multiply its memory.
	size, longest := listpack.FrameSize, 0
	for i := range members {
		size += packedSize(members[i].Member) + listpack.MinElementSize
		longest = max(longest, len(members[i].Member))
	}
	enc, sizeAsText := EncListpack, size+len(members)*(listpack.MaxOverhead+maxScoreText)
	if large || len(members) > t.ZsetEntries || longest > t.ZsetValue || sizeAsText >= listpack.MaxSize {
		enc = EncSkiplist
	}
	if enc == EncListpack || staysPacked(len(members), t.ZsetEntries, size) {
		var text [maxScoreText]byte
		p := listpack.New(make([]byte, 0, sizeAsText))
		for i := range members {
			p = p.Append(members[i].Member)
			p = p.Splice(p.End(), 0, packScore(&text, members[i].Score, enc == EncSkiplist))
		}
		return ks.SetPacked(r, it, TypeZset, enc, p, at, now)
	}
	l := ks.newLargeZset(r.Slot)
	l.reserve(len(members))
	for i := range members {
		l.put(l.Hash(members[i].Member), Item{}, members[i].Member, members[i].Score)
	}
	it = ks.SetObject(r, it, l, at, now)
	l.markAccounted()
	return it
}
