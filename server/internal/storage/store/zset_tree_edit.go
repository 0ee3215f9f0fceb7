package store

// add inserts a member that is not in the tree yet.
func (z *largeZset) add(f float64, r ref, name []byte) {
	t := &z.tree
	if t.root == 0 {
		t.root = z.newNode(0)
	}
	b := bound{score: f, name: name, self: r}
	var path rankPath
	for {
		if !z.seekEnd(f, &path) {
			z.seek(&b, &path)
		}
		s := path[0]
		n := z.node(s.at, 0)
		if n.used() < leafCap {
			n.open(s.i, 1)
			n.setScore(s.i, f)
			n.setMember(s.i, r)
			t.n++
			z.addCounts(&path, 1)
			if s.i == 0 {
				z.propagateFirst(&path, 0)
			}
			return
		}
		z.splitOrShare(&path)
	}
}

// seekEnd reports whether f exceeds all scores, and if so points path past the last member. Copies, stored results and
// timestamps arrive in ascending order. Other scores usually fail at the root.
func (z *largeZset) seekEnd(f float64, path *rankPath) bool {
	for at, level := z.tree.root, z.tree.height; ; level-- {
		n := z.node(at, level)
		last := n.used() - 1
		if last < 0 || n.score(last) >= f {
			return false
		}
		if level == 0 {
			path[0] = rankStep{at, last + 1}
			return true
		}
		path[level], at = rankStep{at, last}, n.child(last)
	}
}

func (z *largeZset) newNode(level int) ref {
	size := leafNode
	if level > 0 {
		size = innerNode
	}
	r := z.alloc(size)
	z.node(r, level).setUsed(0)
	return r
}

// addCounts adds delta to the subtree sizes along a path.
func (z *largeZset) addCounts(path *rankPath, delta int) {
	for level := z.tree.height; level > 0; level-- {
		n := z.node(path[level].at, level)
		n.setSubtreeSize(path[level].i, n.subtreeSize(path[level].i)+delta)
	}
}

// propagateFirst updates the ancestors' keys after the first member of the node at level has changed.
func (z *largeZset) propagateFirst(path *rankPath, level int) {
	f, r := z.node(path[level].at, level).first()
	for level++; level <= z.tree.height; level++ {
		n, i := z.node(path[level].at, level), path[level].i
		n.setScore(i, f)
		n.setMember(i, r)
		if i > 0 {
			return
		}
	}
}

// splitOrShare splits one full node on path, or moves entries to a sibling. Repeat it until the leaf has space.
func (z *largeZset) splitOrShare(path *rankPath) {
	t := &z.tree
	level := 0 // the highest of the consecutive full nodes, counting from the leaf
	for level < t.height && z.node(path[level+1].at, level+1).used() == innerCap {
		level++
	}
	if level == t.height {
		z.grow()
		path[t.height] = rankStep{t.root, 0}
	}
	up, i := z.node(path[level+1].at, level+1), path[level+1].i
	end := z.end(path)
	switch {
	case end > 0:
		z.split(up, level, i, nodeCap(level)-1)
		return
	case end < 0:
		z.split(up, level, i, 1)
		return
	case up.used() == 1:
		z.split(up, level, i, nodeCap(level)/2)
		return
	}
	j := i // left index of the pair: the node and its emptier sibling
	if i == up.used()-1 || i > 0 && z.node(up.child(i-1), level).used() < z.node(up.child(i+1), level).used() {
		j = i - 1
	}
	sum := z.node(up.child(j), level).used() + z.node(up.child(j+1), level).used()
	if sum*100 < 2*nodeCap(level)*rankDense-100 {
		z.redistribute(up, level, j, 2, 2)
	} else {
		z.redistribute(up, level, j, 2, 3)
	}
}

// grow puts a new root above the old one.
func (z *largeZset) grow() {
	t := &z.tree
	old := z.node(t.root, t.height)
	top := z.newNode(t.height + 1)
	n := z.node(top, t.height+1)
	n.setUsed(1)
	z.setChildEntry(n, 0, t.root, old)
	t.root = top
	t.height++
}

func (z *largeZset) setChildEntry(up rankNode, i int, at ref, child rankNode) {
	f, r := child.first()
	up.setScore(i, f)
	up.setMember(i, r)
	up.setChild(i, at)
	up.setSubtreeSize(i, child.total())
}

// end returns 1 if path points past the last member, -1 if before the first, and 0 otherwise.
func (z *largeZset) end(path *rankPath) int {
	last, first := path[0].i == z.node(path[0].at, 0).used(), path[0].i == 0
	for level := 1; level <= z.tree.height; level++ {
		last = last && path[level].i == z.node(path[level].at, level).used()-1
		first = first && path[level].i == 0
	}
	switch {
	case last:
		return 1
	case first:
		return -1
	}
	return 0
}

// split leaves keep entries in child i of up, and moves the rest to a new child.
func (z *largeZset) split(up rankNode, level, i, keep int) {
	n := z.node(up.child(i), level)
	at := z.newNode(level)
	to := z.node(at, level)
	to.setUsed(n.used() - keep)
	copy(to.bytes(0, to.used()), n.bytes(keep, to.used()))
	n.setUsed(keep)
	up.open(i+1, 1)
	z.setChildEntry(up, i, up.child(i), n)
	z.setChildEntry(up, i+1, at, to)
}

// redistribute spreads the entries of m adjacent children, starting at child i, evenly over k children.
func (z *largeZset) redistribute(up rankNode, level, i, m, k int) {
	var (
		buf   [rankWindow * innerNode]byte
		nodes [rankWindow]ref
	)
	all, sum := buf[:0], 0
	for j := range m {
		nodes[j] = up.child(i + j)
		n := z.node(nodes[j], level)
		all = append(all, n.bytes(0, n.used())...)
		sum += n.used()
	}
	for j := m; j < k; j++ {
		nodes[j] = z.newNode(level)
	}
	for j := k; j < m; j++ {
		z.free(nodes[j])
	}
	if k > m {
		up.open(i+m, k-m)
	} else {
		up.close(i+k, m-k)
	}
	for j := range k {
		n := z.node(nodes[j], level)
		n.setUsed(sum*(j+1)/k - sum*j/k)
		all = all[copy(n.bytes(0, n.used()), all):]
		z.setChildEntry(up, i+j, nodes[j], n)
	}
}

// rankWindow is the maximum number of siblings that are rebalanced together.
const rankWindow = 3

// cut removes the member that path points to, which invalidates path.
func (z *largeZset) cut(path *rankPath) {
	t := &z.tree
	t.n--
	z.addCounts(path, -1)
	level := 0
	for {
		n := z.node(path[level].at, level)
		n.close(path[level].i, 1)
		if n.used() > 0 {
			break
		}
		z.free(path[level].at)
		if level == t.height {
			*t = rankTree{}
			return
		}
		level++
	}
	if path[level].i == 0 {
		z.propagateFirst(path, level)
	}
	for ; level < t.height && z.rebalance(path, level); level++ {
	}
	for t.height > 0 && z.node(t.root, t.height).used() == 1 {
		old := t.root
		t.root = z.node(old, t.height).child(0)
		t.height--
		z.free(old)
	}
}

// rebalance evens out an underfull node with its siblings, and reports whether the parent may now be underfull.
func (z *largeZset) rebalance(path *rankPath, level int) bool {
	most, used := nodeCap(level), z.node(path[level].at, level).used()
	if used*100 >= most*rankSparse {
		return false
	}
	up, i := z.node(path[level+1].at, level+1), path[level+1].i
	m := min(up.used(), rankWindow)
	if m == 1 {
		return true
	}
	first := max(0, min(i-1, up.used()-m))
	sum, fullest := 0, 0
	for j := range m {
		u := z.node(up.child(first+j), level).used()
		sum += u
		fullest = max(fullest, u)
	}
	k := (sum*100 + most*rankDense - 1) / (most * rankDense)
	if k == m && fullest-used < most/4 {
		return false // the node would soon be underfull again
	}
	z.redistribute(up, level, first, m, k)
	return k < m
}

// rescoreInPlace changes a member's score if that keeps its position inside the leaf, and reports whether it did.
func (z *largeZset) rescoreInPlace(path *rankPath, f float64) bool {
	n, i := z.node(path[0].at, 0), path[0].i
	if i == 0 || i == n.used()-1 || n.score(i-1) >= f || n.score(i+1) <= f {
		return false
	}
	n.setScore(i, f)
	return true
}

// moved updates the tree after compaction moved a member's entry.
func (z *largeZset) moved(from, to ref) {
	e := entry{z.at(to)}
	var path rankPath
	z.seek(&bound{score: entryScore(e), name: e.key(), self: from}, &path)
	n, i := z.node(path[0].at, 0), path[0].i
	if i == n.used() || n.member(i) != from {
		panic("store: a member of a sorted set has no rank")
	}
	n.setMember(i, to)
	if i == 0 {
		z.propagateFirst(&path, 0)
	}
}

// evacuateRanks does compaction for the tree's nodes, starting at rank. It returns the rank to resume from, or 0.
func (z *largeZset) evacuateRanks(rank, budget int) (looked, next int) {
	const perNode = 8 // budget cost of one leaf
	t := &z.tree
	for rank < t.n && looked < budget {
		var path rankPath
		z.seekRank(rank, &path)
		for level := t.height; level >= 0; level-- {
			to := z.evacuate(path[level].at)
			if level == t.height {
				t.root = to
			} else {
				up := path[level+1]
				z.node(up.at, level+1).setChild(up.i, to)
			}
			path[level].at = to
		}
		rank += z.node(path[0].at, 0).used() - path[0].i
		looked += perNode
	}
	if rank >= t.n {
		return looked, 0
	}
	return looked, rank
}

// releaseRanks frees the leaves of about budget members, from the right, and reports whether the tree is gone.
func (z *largeZset) releaseRanks(budget int) (done bool) {
	t := &z.tree
	t.n = 0
	for ; t.root != 0 && budget > 0; budget -= leafCap {
		var path [rankLevels]ref
		path[t.height] = t.root
		for level := t.height; level > 0; level-- {
			n := z.node(path[level], level)
			path[level-1] = n.child(n.used() - 1)
		}
		for level := 0; ; level++ {
			z.free(path[level])
			if level == t.height {
				t.root = 0
				break
			}
			up := z.node(path[level+1], level+1)
			up.setUsed(up.used() - 1)
			if up.used() > 0 {
				break
			}
		}
	}
	return t.root == 0
}
