package store

import (
	"bytes"
	"math"
	"unsafe"

	"github.com/ringcache/ringcache/internal/prefetch"
)

// rankTree is an order-statistic B+ tree of a sorted set's members, ordered by score and then by name. One descent
// finds a member's rank, the member at a rank, or the start of a range.
//
//	inner node, 1 KB:  | used | up to 50 entries of 20 bytes: first score, first member, child, subtree size |
//	leaf, 512 bytes:   | used | up to 42 entries of 12 bytes: score, member |
//
// A member is the ref of its dictionary entry, whose name is read only to break ties. Nodes are pool blocks. There are
// no sibling links, so iteration keeps a path from the root.
//
// A full node shares entries with a sibling, or the two split into three, so random inserts leave leaves 80% full. A
// node below rankSparse is rebalanced or merged. Inserting at either end starts a new leaf, so sorted input fills
// leaves completely. Source: B* trees in D. Comer, "The Ubiquitous B-Tree", ACM Computing Surveys 11 (2), 1979.
type rankTree struct {
	root   ref // 0 if the tree is empty
	height int // levels above the leaves
	n      int // number of members
}

// Node layout. Sizes are in bytes.
const (
	rankHead   = 8
	leafEntry  = 12
	leafNode   = 512
	leafCap    = (leafNode - rankHead) / leafEntry // 42 entries
	innerEntry = 20
	innerNode  = 1024
	innerCap   = (innerNode - rankHead) / innerEntry // 50 entries

	rankSparse = 60 // fill percentage below which a node is rebalanced
	rankDense  = 96 // highest fill percentage after rebalancing
	rankLevels = 10 // maximum levels; even a tree that fills a whole pool has only 8
)

// rankNode is a view of a node in pool memory.
type rankNode struct {
	p      unsafe.Pointer
	stride int
}

func strideOf(level int) int {
	if level == 0 {
		return leafEntry
	}
	return innerEntry
}

func nodeCap(level int) int {
	if level == 0 {
		return leafCap
	}
	return innerCap
}

func (n rankNode) used() int     { return int(*(*uint32)(n.p)) }
func (n rankNode) setUsed(u int) { *(*uint32)(n.p) = uint32(u) }

func (n rankNode) entry(i int) unsafe.Pointer { return unsafe.Add(n.p, rankHead+i*n.stride) }

func (n rankNode) score(i int) float64 {
	return math.Float64frombits(uint64(*(*uint32)(n.entry(i))) | uint64(*(*uint32)(unsafe.Add(n.entry(i), 4)))<<32)
}

func (n rankNode) setScore(i int, f float64) {
	b := math.Float64bits(f)
	*(*uint32)(n.entry(i)), *(*uint32)(unsafe.Add(n.entry(i), 4)) = uint32(b), uint32(b>>32)
}

func (n rankNode) member(i int) ref       { return *(*ref)(unsafe.Add(n.entry(i), 8)) }
func (n rankNode) setMember(i int, r ref) { *(*ref)(unsafe.Add(n.entry(i), 8)) = r }
func (n rankNode) child(i int) ref        { return *(*ref)(unsafe.Add(n.entry(i), 12)) }
func (n rankNode) setChild(i int, r ref)  { *(*ref)(unsafe.Add(n.entry(i), 12)) = r }
func (n rankNode) subtreeSize(i int) int  { return int(*(*uint32)(unsafe.Add(n.entry(i), 16))) }
func (n rankNode) setSubtreeSize(i, count int) {
	*(*uint32)(unsafe.Add(n.entry(i), 16)) = uint32(count)
}
func (n rankNode) bytes(i, k int) []byte { return bytesAt(n.entry(i), k*n.stride) }
func (n rankNode) open(i, k int) {
	copy(n.bytes(i+k, n.used()-i), n.bytes(i, n.used()-i))
	n.setUsed(n.used() + k)
}

func (n rankNode) close(i, k int) {
	copy(n.bytes(i, n.used()-i-k), n.bytes(i+k, n.used()-i-k))
	n.setUsed(n.used() - k)
}
func (n rankNode) first() (float64, ref) { return n.score(0), n.member(0) }

// total returns the number of members in the node's subtree.
func (n rankNode) total() int {
	if n.stride == leafEntry {
		return n.used()
	}
	sum := 0
	for i := range n.used() {
		sum += n.subtreeSize(i)
	}
	return sum
}

// rankStep is a node on a path, with an entry index. In a leaf the index may be one past the last entry.
type rankStep struct {
	at ref
	i  int
}

// rankPath is a path from the root, indexed by level: 0 is the leaf.
type rankPath [rankLevels]rankStep

// bound is a search target: a position between two members in sort order.
type bound struct {
	kind  boundKind
	score float64
	name  []byte
	self  ref // for boundMember, the member's ref, which then matches without reading its entry; or 0
}

type boundKind uint8

const (
	boundMember     boundKind = iota // before the member of that score and name, or where it would be
	boundScore                       // before the first score >= score
	boundAfterScore                  // after the last score <= score
	boundName                        // before the first name >= name; assumes equal scores
	boundAfterName
	boundEnd // after the last member
)

// compare compares a member with a bound of kind boundMember.
func (z *largeZset) compare(f float64, r ref, b *bound) int {
	switch {
	case f < b.score:
		return -1
	case f > b.score:
		return 1
	case r == b.self:
		return 0
	}
	return bytes.Compare(entry{z.at(r)}.key(), b.name)
}

// before reports whether a member sorts before a bound.
func (z *largeZset) before(f float64, r ref, b *bound) bool {
	switch b.kind {
	case boundScore:
		return f < b.score
	case boundAfterScore:
		return f <= b.score
	case boundName:
		return bytes.Compare(entry{z.at(r)}.key(), b.name) < 0
	case boundAfterName:
		return bytes.Compare(entry{z.at(r)}.key(), b.name) <= 0
	case boundEnd:
		return true
	}
	return z.compare(f, r, b) < 0
}

func (z *largeZset) node(r ref, level int) rankNode { return rankNode{z.at(r), strideOf(level)} }

// seek descends to a bound, and returns the number of members before it. The tree must not be empty. The path ends in
// the leaf of the last member before the bound or, for an existing member, in that member's leaf.
func (z *largeZset) seek(b *bound, path *rankPath) (rank int) {
	at, large := z.tree.root, z.tree.n >= prefetchMembers
	for level := z.tree.height; level > 0; level-- {
		n := z.node(at, level)
		low, high := 1, n.used() // entry 0 is the default, and needs no comparison
		for low < high {
			mid := int(uint(low+high) >> 1)
			if large && n.score(mid) == b.score {
				z.prefetchNames(n, low, mid, high)
			}
			var goes bool
			if b.kind == boundMember {
				goes = z.compare(n.score(mid), n.member(mid), b) <= 0
			} else {
				goes = z.before(n.score(mid), n.member(mid), b)
			}
			if goes {
				low = mid + 1
			} else {
				high = mid
			}
		}
		for i := range low - 1 {
			rank += n.subtreeSize(i)
		}
		path[level] = rankStep{at, low - 1}
		at = n.child(low - 1)
	}
	n := z.node(at, 0)
	low, high := 0, n.used()
	for low < high {
		mid := int(uint(low+high) >> 1)
		if large && n.score(mid) == b.score {
			z.prefetchNames(n, low, mid, high)
		}
		if z.before(n.score(mid), n.member(mid), b) {
			low = mid + 1
		} else {
			high = mid
		}
	}
	path[0] = rankStep{at, low}
	return rank + low
}

// prefetchMembers is the size of a set from which its names are unlikely to be in the CPU cache.
const prefetchMembers = 1 << 15

// prefetchNames fetches both names that a binary search may compare after that at mid. Where scores are equal, each
// step would otherwise wait for a cache miss of its own.
func (z *largeZset) prefetchNames(n rankNode, low, mid, high int) {
	prefetch.Line(z.at(n.member((low + mid) / 2)))
	prefetch.Line(z.at(n.member((mid + high) / 2)))
}

// seekRank fills path for the member at an existing rank.
func (z *largeZset) seekRank(rank int, path *rankPath) {
	at := z.tree.root
	for level := z.tree.height; level > 0; level-- {
		n, i := z.node(at, level), 0
		for below := n.subtreeSize(0); rank >= below; below = n.subtreeSize(i) {
			rank -= below
			i++
		}
		path[level] = rankStep{at, i}
		at = n.child(i)
	}
	path[0] = rankStep{at, rank}
}

// advance moves path to the next leaf (step 1) or the previous one (step -1), and reports whether there is one.
func (z *largeZset) advance(path *rankPath, step int) bool {
	level := 1
	for ; ; level++ {
		if level > z.tree.height {
			return false
		}
		s := &path[level]
		if i := s.i + step; i >= 0 && i < z.node(s.at, level).used() {
			s.i = i
			break
		}
	}
	for ; level > 0; level-- {
		s := path[level]
		at, i := z.node(s.at, level).child(s.i), 0
		if step < 0 {
			i = z.node(at, level-1).used() - 1
		}
		path[level-1] = rankStep{at, i}
	}
	return true
}

// count returns the number of members before a bound.
func (z *largeZset) count(b *bound) int {
	if z.tree.n == 0 {
		return 0
	}
	var path rankPath
	return z.seek(b, &path)
}
