// Package sort implements SORT and SORT_RO, which read lists, sets and sorted sets.
package sort

import (
	"bytes"
	"cmp"
	"slices"
	"sync"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/command/list"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// sorter is the state of one SORT call. It copies the elements first, because looking up other keys can expire them and
// so change keyspace memory.
type sorter struct {
	desc, alpha   bool
	unsorted      bool  // skip sorting, because the BY pattern has no '*'
	scripted      bool  // called by a script
	offset, count int64 // LIMIT; a negative count means all
	by            sortPattern
	byGiven       bool
	get           []sortPattern
	dest          int // position of the key to store to, or 0
	slot          uint16
	badScores     bool // a key that BY names is not a number
	copied        int  // bytes of the values that patterns named
	noMemory      bool // they do not fit
	missingImage  bool // a pattern named a key not yet fetched from its node: see Env.HasImage

	elems             []sortElem
	order             []int  // indexes into elems
	command.TextArena        // holds the bytes of elems
	key               []byte // reused buffer for the key that a pattern names
}

// sortElem is an element and its sort key.
type sortElem struct {
	elem  []byte
	by    []byte // sort key for ALPHA with BY; nil means missing, and sorts first
	score float64
}

var sorterPool = sync.Pool{New: func() any { return new(sorter) }}

const maxPooledSortElems = 4096

// runSort implements SORT and SORT_RO.
func runSort(c *command.Ctx) {
	s := sorterPool.Get().(*sorter)
	*s = sorter{count: -1, get: s.get[:0], elems: s.elems[:0], order: s.order[:0], TextArena: s.TextArena, key: s.key[:0]}
	s.Reset()
	if s.parse(c) {
		s.run(c)
		if c.HasJob() {
			return // the job still uses s
		}
	}
	if cap(s.elems) <= maxPooledSortElems && s.IsSmall() {
		clear(s.elems)
		clear(s.get)
		s.by = sortPattern{}
		sorterPool.Put(s)
	}
}

// sortedForScript is a node-to-node option that marks a SORT from a script, which must always sort sets.
const sortedForScript = "\x00for a script"

func markFromScript(args [][]byte) [][]byte {
	// The option goes first, because after a trailing GET it would be taken for a pattern.
	return slices.Insert(slices.Clone(args), 2, []byte(sortedForScript))
}

// parse reads the options, or replies with an error.
func (s *sorter) parse(c *command.Ctx) bool {
	s.scripted = c.InScript()
	for i := 2; i < len(c.Args); i++ {
		switch arg, left := c.Args[i], len(c.Args)-i-1; {
		case command.IsWord(arg, "asc"):
			s.desc = false
		case command.IsWord(arg, "desc"):
			s.desc = true
		case c.OwnsSlotLocks && string(arg) == sortedForScript:
			s.scripted = true
		case command.IsWord(arg, "alpha"):
			s.alpha = true
		case command.IsWord(arg, "limit") && left >= 2:
			var ok, ok2 bool
			if s.offset, ok = command.IntArg(c, i+1); !ok {
				return false
			}
			if s.count, ok2 = command.IntArg(c, i+2); !ok2 {
				return false
			}
			i += 2
		case command.IsWord(arg, "store") && left >= 1 && c.Row.Has(command.Write):
			i++
			s.dest = i
		case command.IsWord(arg, "by") && left >= 1:
			i++
			s.by, s.byGiven = parseSortPattern(c.Args[i]), true
			if !s.by.star {
				s.unsorted = true
			} else if !patternAllowed(c, &s.by, c.Args[1]) {
				c.Out.Error("ERR BY option of SORT denied in Cluster mode.")
				return false
			}
		case command.IsWord(arg, "get") && left >= 1:
			i++
			p := parseSortPattern(c.Args[i])
			if !patternAllowed(c, &p, c.Args[1]) {
				c.Out.Error("ERR GET option of SORT denied in Cluster mode.")
				return false
			}
			s.get = append(s.get, p)
		default:
			c.Out.Error(resp.ErrSyntax)
			return false
		}
	}
	return true
}

func (s *sorter) run(c *command.Ctx) {
	r := c.Ref(1)
	s.slot = r.Slot
	it := c.LookupRead(r)
	size, ok := sortSize(it)
	if !ok {
		c.Out.Error(resp.ErrWrongType)
		return
	}
	if s.storePrepared(c) {
		return
	}
	first, end := s.window(size)
	if size > 0 && len(s.get) > 1 && s.rejectRepeatedPatterns(c, end-first, it.Size()/size) {
		return
	}
	copied := size
	if set := size > 0 && it.Type() == store.TypeSet; s.unsorted && !set {
		copied = end - first
	} else if s.unsorted && (s.dest > 0 || s.scripted) { // a set's own order is not deterministic
		s.unsorted, s.byGiven, s.alpha = false, false, true
	}
	if s.dest > 0 && !s.byGiven && !s.needsLatch() && c.TryOffloadWrite(size, 1, 2) {
		s.offloadLoadAndStore(c, size, first, end)
		return
	}
	if size > 0 && command.RejectCopy(c, it.Size()/size*copied) {
		return
	}
	offload := false
	switch {
	case s.needsLatch():
		if command.AwaitTurn(c, copied) {
			return
		}
	case s.dest == 0:
		offload = c.TryOffload(size, 1, 2)
	default:
		offload = c.TryOffloadWrite(size, 1, 2)
	}
	if size > 0 && !c.WillRestart() {
		first, end = s.load(it, size, first, end)
	}
	if s.byGiven && !s.unsorted {
		if s.badScores = !s.loadSortKeys(c); s.missingImage {
			return
		}
		if s.noMemory {
			c.Out.Error(resp.ErrOOM)
			return
		}
	}
	switch {
	case !offload:
		s.finish(c, first, end)
	case s.dest == 0:
		s.offloadReply(c, first, end)
	default:
		s.offloadStore(c, first, end)
	}
}

func (s *sorter) offloadReply(c *command.Ctx, first, end int) {
	c.Offload(func(c *command.Ctx) { s.finish(c, first, end) })
}

const errSortScores = "ERR One or more scores can't be converted into double"

// needsLatch reports whether a worker cannot help, because nothing is sorted or GET still needs the keyspace.
func (s *sorter) needsLatch() bool {
	return s.unsorted || slices.ContainsFunc(s.get, func(p sortPattern) bool { return !p.self })
}

// finish sorts the loaded elements, and returns or stores those in [first, end).
func (s *sorter) finish(c *command.Ctx, first, end int) {
	if !s.sortWindow(c, first, end) {
		c.Out.Error(errSortScores)
		return
	}
	if s.dest == 0 {
		s.reply(c, s.order[first:end])
		return
	}
	list, ok := s.list(c, s.order[first:end])
	switch {
	case s.noMemory:
		c.Out.Error(resp.ErrOOM)
	case !ok:
		c.Out.Error(command.ErrTooManyRepeats)
	default:
		s.store(c, list)
	}
}

// sortWindow sorts at least the range [first, end). It returns false if a sort key is not a number.
func (s *sorter) sortWindow(c *command.Ctx, first, end int) bool {
	if s.unsorted {
		return true
	}
	if s.badScores || !s.byGiven && !s.loadSortKeys(c) {
		return false
	}
	s.sort(first, end)
	return true
}

// window returns the half-open range that LIMIT selects.
func (s *sorter) window(size int) (first, end int) {
	n := int64(size)
	from := min(max(s.offset, 0), n)
	if s.count < 0 {
		return int(from), size
	}
	return int(from), int(min(from+min(s.count, n), n))
}

// load copies the elements, and returns the position of [first, end) among the copies. If the collection's own order is
// kept, it copies only that range.
func (s *sorter) load(it store.Item, size, first, end int) (int, int) {
	set := it.Type() == store.TypeSet
	from, to := 0, size
	if s.unsorted && !set {
		from, to = first, end
		first, end = 0, end-first
	}
	if to-from > maxPooledSortElems {
		s.elems, s.order = slices.Grow(s.elems, to-from), slices.Grow(s.order, to-from)
	}
	if from < to {
		sortEach(it, from, to, s.unsorted && s.desc, func(e store.Element) {
			s.order = append(s.order, len(s.elems))
			s.elems = append(s.elems, sortElem{elem: s.Clone(e)})
		})
	}
	return first, end
}

// loadSortKeys computes each element's sort key. It returns false if a numeric key does not parse.
func (s *sorter) loadSortKeys(c *command.Ctx) (ok bool) {
	ok = true
	for i := range s.elems {
		e := &s.elems[i]
		by, found := store.Element{Str: e.elem}, true
		if s.byGiven {
			by, found = s.lookupPattern(c, &s.by, e.elem)
		}
		switch {
		case !found:
		case !s.alpha && by.IsInt:
			e.score = float64(by.Int)
		case !s.alpha:
			var number bool
			e.score, number = sortScore(by.Str)
			ok = ok && number
		case s.byGiven:
			if !s.mayCopy(c, by) {
				return false
			}
			e.by = s.Clone(by)
		}
	}
	return ok
}

// mayCopy reports whether one more value that a pattern named fits in memory. Nothing bounds their sum beforehand.
// A stored result takes the memory a second time.
func (s *sorter) mayCopy(c *command.Ctx, value store.Element) bool {
	s.copied += len(value.Str)
	s.noMemory = c.Exceeds(command.Growth{Allocated: s.copied * (1 + command.CountTrue(s.dest > 0))})
	return !s.noMemory
}

// sort orders the elements. With BY and LIMIT, it orders only the range [first, end).
func (s *sorter) sort(first, end int) {
	switch {
	case end <= first:
	case s.byGiven && end-first < len(s.elems):
		command.PartialSort(s.order, first, end-1, func(i, j *int) int { return s.compare(&s.elems[*i], &s.elems[*j]) })
	default:
		slices.SortFunc(s.order, func(i, j int) int {
			if order := s.compare(&s.elems[i], &s.elems[j]); order != 0 {
				return order
			}
			return cmp.Compare(i, j) // makes the sort stable
		})
	}
}

func (s *sorter) compare(x, y *sortElem) (order int) {
	switch {
	case !s.alpha && x.score < y.score:
		order = -1
	case !s.alpha && x.score > y.score:
		order = 1
	case !s.alpha || !s.byGiven:
		order = bytes.Compare(x.elem, y.elem)
	case x.by == nil || y.by == nil:
		order = command.CountTrue(x.by != nil) - command.CountTrue(y.by != nil)
	default:
		order = bytes.Compare(x.by, y.by)
	}
	if s.desc {
		return -order
	}
	return order
}

func (s *sorter) reply(c *command.Ctx, order []int) {
	guard := command.NewRepeatGuard(c)
	c.Out.Array(len(order) * max(1, len(s.get)))
	for _, i := range order {
		if len(s.get) == 0 {
			c.Out.Bulk(s.elems[i].elem)
		}
		for j := range s.get {
			if val, ok := s.lookupPattern(c, &s.get[j], s.elems[i].elem); ok {
				c.ReplyElement(val)
			} else {
				c.Out.Null()
			}
			if guard.NeedsCheck(&c.Out) {
				if guard.MarkChecked(); s.tooManyRepeatedResults(c, order) {
					guard.Refuse(&c.Out)
					return
				}
			}
		}
	}
}

// list returns the elements to store, or false if too many repeat or they do not fit. A GET miss becomes an empty
// string.
func (s *sorter) list(c *command.Ctx, order []int) (list [][]byte, ok bool) {
	const (
		ahead  = 1 << 20 // limit on preallocated elements with several GETs
		header = 24      // bytes of overhead per element
	)
	list = make([][]byte, 0, min(len(order)*max(1, len(s.get)), max(len(order), ahead)))
	size, looked := 0, false
	for _, i := range order {
		if len(s.get) == 0 {
			list = append(list, s.elems[i].elem)
		}
		for j := range s.get {
			val, _ := s.lookupPattern(c, &s.get[j], s.elems[i].elem)
			if !s.get[j].self && !s.mayCopy(c, val) {
				return nil, false
			}
			list = append(list, s.Clone(val))
			if size += len(val.Str) + header; size > c.Table.Limits.LongReply && !looked {
				if looked = true; s.tooManyRepeatedResults(c, order) {
					return nil, false
				}
			}
		}
	}
	return list, true
}

// store writes elems to the destination, and replies with their number.
func (s *sorter) store(c *command.Ctx, elems [][]byte) {
	r := c.Ref(s.dest)
	if !list.CheckCapacity(c, r, elems) { // GET may have found more than the sorted key holds
		return
	}
	list.Store(c, r, elems)
	c.Out.Int(int64(len(elems)))
}
