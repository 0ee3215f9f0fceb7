package store

import (
	"bytes"
	"slices"

	"github.com/ringcache/ringcache/internal/listpack"
)

// Scores is a read-only view of a sorted set, ordered by score and then bytewise by name. It is valid until its key
// changes. The zero value is empty. The encodings are:
//
//	listpack    within the zset-max-listpack-* limits: a [Packed] of alternating members and scores
//	skiplist    all others: a [largeZset], or a Packed (see oversized.go)
type Scores struct {
	small     Packed
	large     *largeZset
	oversized bool // small reports EncSkiplist
}

// ScoresOf returns a view of an item's sorted set, which is empty if the item does not exist.
func ScoresOf(it Item) Scores {
	if !it.Exists() {
		return Scores{}
	}
	_, enc := it.e.kind()
	if enc == EncSkiplist {
		return Scores{large: it.Object().(*largeZset)} //nolint:forcetypeassert // the item holds a sorted set
	}
	s := Scores{small: it.Value(), oversized: enc == encOversized}
	if s.oversized {
		prefetchPacked(s.small, 2)
	}
	return s
}

// Len returns the number of members.
func (s *Scores) Len() int {
	switch {
	case s.large != nil:
		return s.large.tree.n
	case s.small != nil:
		return s.small.Len() / 2
	}
	return 0
}

// Score returns a member's score, or false if it is absent.
func (s *Scores) Score(member []byte) (float64, bool) {
	switch {
	case s.large != nil:
		if it := s.large.Find(s.large.Hash(member), member); it.Exists() {
			return entryScore(it.e), true
		}
	case s.small != nil:
		if pos, ok := s.small.Find(listpack.HeaderSize, 1, member); ok {
			return scoreAfter(s.small, pos), true
		}
	}
	return 0, false
}

// ScoreOfElement is Score for a member of another collection.
func (s *Scores) ScoreOfElement(e Element) (float64, bool) {
	if !e.IsInt {
		return s.Score(e.Str)
	}
	var digits [maxIntLen]byte
	return s.Score(e.Append(digits[:0]))
}

// Rank returns a member's 0-based rank and its score, or false if it is absent.
func (s *Scores) Rank(member []byte) (rank int, score float64, ok bool) {
	switch {
	case s.large != nil:
		if it := s.large.Find(s.large.Hash(member), member); it.Exists() {
			var path rankPath
			return s.large.seekMember(it, &path), entryScore(it.e), true
		}
	case s.small != nil:
		if pos, ok := s.small.Find(listpack.HeaderSize, 1, member); ok {
			for at := s.small.First(); at != pos; at = s.small.After(s.small.After(at)) {
				rank++
			}
			return rank, scoreAfter(s.small, pos), true
		}
	}
	return 0, 0, false
}

// scoreAfter returns the score of the member at pos.
func scoreAfter(p Packed, pos Pos) float64 {
	pos = p.After(pos)
	if p.HasShortString(pos, binaryScoreLen) && p[pos+1] == binaryScoreMark {
		return scoreIn(p[pos+2:])
	}
	if n, ok := p.TryInt(pos); ok {
		return float64(n)
	}
	return scoreOf(p.At(pos))
}

// ScoreRange is a range of scores.
type ScoreRange struct {
	Min, Max            float64
	AfterMin, BeforeMax bool // whether Min and Max are exclusive
}

// ByScore returns the rank of the first member in a range, and the member count. If n is 0, rank is undefined.
func (s *Scores) ByScore(r *ScoreRange) (rank, n int) {
	low, high := bound{kind: boundScore, score: r.Min}, bound{kind: boundAfterScore, score: r.Max}
	if r.AfterMin {
		low.kind = boundAfterScore
	}
	if r.BeforeMax {
		high.kind = boundScore
	}
	if s.large != nil {
		rank = s.large.count(&low)
		return rank, max(0, s.large.count(&high)-rank)
	}
	if s.small == nil {
		return 0, 0
	}
	first, rank := s.search(func(pos Pos) bool { return low.beforeScore(scoreAfter(s.small, pos)) })
	if s.small.AtEnd(first) || !high.beforeScore(scoreAfter(s.small, first)) {
		return rank, 0
	}
	_, end := s.search(func(pos Pos) bool { return high.beforeScore(scoreAfter(s.small, pos)) })
	return rank, max(0, end-rank)
}

// beforeScore reports whether f sorts before a score bound.
func (b *bound) beforeScore(f float64) bool {
	return f < b.score || f == b.score && b.kind == boundAfterScore
}

// LexEnd is one end of a lexicographic range.
type LexEnd struct {
	Name []byte
	Open bool // the name itself is not in the range
	Inf  int8 // -1: before all names; 1: after all names; Name is then ignored
}

// LexRange is a range of names, of members with the same score.
type LexRange struct{ Min, Max LexEnd }

// atLeast reports whether name satisfies e as a lower bound.
func (e *LexEnd) atLeast(name []byte) bool {
	if e.Inf != 0 {
		return e.Inf < 0
	}
	c := bytes.Compare(name, e.Name)
	return c > 0 || c == 0 && !e.Open
}

// atMost reports whether name satisfies e as an upper bound.
func (e *LexEnd) atMost(name []byte) bool {
	if e.Inf != 0 {
		return e.Inf > 0
	}
	c := bytes.Compare(name, e.Name)
	return c < 0 || c == 0 && !e.Open
}

// empty reports whether no name can be in a range.
func (r *LexRange) empty() bool {
	if r.Min.Inf != 0 || r.Max.Inf != 0 {
		return r.Min.Inf > r.Max.Inf || r.Min.Inf == r.Max.Inf // "- -" and "+ +" are empty too
	}
	c := bytes.Compare(r.Min.Name, r.Max.Name)
	return c > 0 || c == 0 && (r.Min.Open || r.Max.Open)
}

// ByLex returns the lowest rank and the count of the members in a range, after skipping offset members (from the high
// end with reverse). The result is unspecified if scores differ. For a packed set it still matches Redis, which scans
// linearly from the first name in the range to the first beyond it. For a large set, Redis's result is random.
func (s *Scores) ByLex(r *LexRange, reverse bool, offset int64) (rank, n int) {
	if r.empty() || offset < 0 || offset >= int64(s.Len()) {
		return 0, 0
	}
	if s.large != nil {
		low := bound{kind: boundName, name: r.Min.Name}
		if r.Min.Open {
			low.kind = boundAfterName
		}
		if r.Min.Inf < 0 {
			low = bound{kind: boundScore, score: -infinity}
		}
		high := bound{kind: boundAfterName, name: r.Max.Name}
		if r.Max.Open {
			high.kind = boundName
		}
		if r.Max.Inf > 0 {
			high.kind = boundEnd
		}
		rank = s.large.count(&low)
		if n = s.large.count(&high) - rank - int(offset); n <= 0 {
			return 0, 0
		}
		if !reverse {
			rank += int(offset)
		}
		return rank, n
	}
	return s.byLexSmall(r, reverse, int(offset))
}

func (s *Scores) byLexSmall(r *LexRange, reverse bool, offset int) (rank, n int) {
	var digits [maxIntLen]byte
	size := s.Len()
	enter, leave := r.Min.atLeast, r.Max.atMost
	for _, end := range []bool{false, true} { // check the first and last members for any overlap
		it := s.Range(0, size, end)
		e, ok := it.NextMember()
		if !ok || !end && !r.Max.atMost(e.Text(&digits)) || end && !r.Min.atLeast(e.Text(&digits)) {
			return 0, 0
		}
	}
	if reverse {
		enter, leave = leave, enter
	}
	skipped, begun := 0, false
	it := s.Range(0, size, reverse)
	for {
		e, ok := it.NextMember()
		if !ok {
			break
		}
		name := e.Text(&digits)
		if !begun && !enter(name) {
			skipped++
			continue
		}
		if !begun && !leave(name) { // the first candidate is already past the range
			return 0, 0
		}
		begun = true
		if offset > 0 {
			offset--
			skipped++
			continue
		}
		if !leave(name) {
			break
		}
		n++
	}
	if reverse {
		return size - skipped - n, n
	}
	return skipped, n
}

// ScoreIter iterates over members in order. It is valid as long as its Scores is.
type ScoreIter struct {
	s    *Scores
	left int
	step int      // 1 for ascending order, -1 for descending
	pos  Pos      // next member of a small set
	path rankPath // next member of a large set
	leaf rankNode
	used int // number of entries in leaf
}

// Range iterates over ranks [rank, rank+n), which must exist. With reverse it starts at the highest.
func (s *Scores) Range(rank, n int, reverse bool) (it ScoreIter) {
	it.s, it.left, it.step = s, n, 1
	if n == 0 {
		return it
	}
	if reverse {
		rank += n - 1
		it.step = -1
	}
	if s.large != nil {
		s.large.seekRank(rank, &it.path)
		it.enter()
		return it
	}
	if size := s.small.Len() / 2; rank > size/2 {
		rank -= size
	}
	it.pos, _ = s.small.Seek(2 * rank)
	return it
}

func (it *ScoreIter) enter() {
	it.leaf = it.s.large.node(it.path[0].at, 0)
	it.used = it.leaf.used()
}

// Next returns the next member and its score, or false.
func (it *ScoreIter) Next() (e Element, score float64, ok bool) {
	if it.left == 0 {
		return Element{}, 0, false
	}
	if it.s.large != nil {
		score = it.leaf.score(it.path[0].i)
	} else {
		score = scoreAfter(it.s.small, it.pos)
	}
	e, ok = it.NextMember()
	return e, score, ok
}

// NextMember is like Next, but skips the score, which a small set would have to parse.
func (it *ScoreIter) NextMember() (e Element, ok bool) {
	if it.left == 0 {
		return Element{}, false
	}
	it.left--
	if z := it.s.large; z != nil {
		i := it.path[0].i
		e = Element{Str: entry{z.at(it.leaf.member(i))}.key()}
		if it.left > 0 {
			if i += it.step; i >= 0 && i < it.used {
				it.path[0].i = i
			} else if z.advance(&it.path, it.step) {
				it.enter()
			}
		}
		return e, true
	}
	p := it.s.small
	e = p.At(it.pos)
	if it.step > 0 {
		it.pos = p.After(p.After(it.pos))
	} else if it.left > 0 {
		it.pos, _ = p.Prev(it.pos)
		it.pos, _ = p.Prev(it.pos)
	}
	return e, true
}

// Scan is [Dict.Walk] for a large sorted set. For a small one it ignores from and visits all members.
func (s *Scores) Scan(from uint64, limit int, fn func(Element, float64)) (next uint64, done bool) {
	if s.large != nil {
		return s.large.Walk(from, limit, 0, func(it Item) { fn(Element{Str: it.Key()}, entryScore(it.e)) })
	}
	it := s.Range(0, s.Len(), false)
	for {
		e, f, ok := it.Next()
		if !ok {
			return 0, true
		}
		fn(e, f)
	}
}

// SortScored puts members into the order of a sorted set.
func SortScored(members []Scored) { slices.SortFunc(members, CompareScored) }

// CompareScored orders two members as a sorted set does.
func CompareScored(a, b Scored) int {
	switch {
	case a.Score < b.Score:
		return -1
	case a.Score > b.Score:
		return 1
	}
	return bytes.Compare(a.Member, b.Member)
}

func compareElement(e Element, text []byte) int {
	var digits [maxIntLen]byte
	return bytes.Compare(e.Text(&digits), text)
}

// Mixed reports whether a set in the large encoding has unequal scores, so that ByLex depends on how it is stored.
func (s *Scores) Mixed() bool {
	if !s.IsSkiplist() || s.Len() == 0 {
		return false
	}
	first, last := s.Range(0, 1, false), s.Range(s.Len()-1, 1, false)
	_, low, _ := first.Next()
	_, high, _ := last.Next()
	return low != high
}

// IsSkiplist reports whether the set's encoding is skiplist, however it is stored.
func (s *Scores) IsSkiplist() bool { return s.large != nil || s.oversized }

// Small reports whether the set is packed, so that each access takes linear time.
func (s *Scores) Small() bool { return s.large == nil }
