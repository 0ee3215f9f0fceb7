package command

import (
	"bytes"
	"cmp"
	"slices"
	"sync"

	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// SORT: the elements are copied, as looking up other keys may change what lies in the keyspace (they may have expired); each gets what it
// is compared by; they are put in order, or only those that LIMIT asks for; then replied or stored, or what GET finds for them.

// sorting is one call of SORT.
type sorting struct {
	desc, alpha   bool
	unsorted      bool  // BY a pattern without '*'
	scripted      bool  // a script calls it
	offset, count int64 // LIMIT; count is negative where there is none
	by            sortPattern
	byGiven       bool
	get           []sortPattern
	dest          int // position of the key to store to, or 0
	slot          uint16
	lacks         bool // an image is missing: see Ctx.Imaged

	elems []sortElem
	order []int  // of elems
	texts        // what elems point to
	key   []byte // scratch
}

// sortElem is an element and what it is compared by.
type sortElem struct {
	elem  []byte
	by    []byte // ALPHA with BY: what the pattern means; nil is nothing, and comes first
	score float64
}

// sortings are used again. Only those of moderate size are kept.
var sortings = sync.Pool{New: func() any { return new(sorting) }}

const (
	keepSortElems = 4096
	keepSortBytes = 256 << 10
)

// sortStore is SORT: https://redis.io/docs/latest/commands/sort/
func sortStore(c *Ctx) { runSort(c) }

// sortRead is SORT_RO: https://redis.io/docs/latest/commands/sort_ro/
func sortRead(c *Ctx) { runSort(c) }

func runSort(c *Ctx) {
	s := sortings.Get().(*sorting)
	*s = sorting{count: -1, get: s.get[:0], elems: s.elems[:0], order: s.order[:0], texts: texts{s.arena[:0]}, key: s.key[:0]}
	if s.parse(c) {
		s.run(c)
		if c.HasLeft() {
			return // it is in use
		}
	}
	if cap(s.elems) <= keepSortElems && cap(s.arena) <= keepSortBytes {
		clear(s.elems)
		clear(s.get)
		s.by = sortPattern{}
		sortings.Put(s)
	}
}

// sortedForScript is an option that only nodes send each other: a script has called SORT, which therefore sorts sets always.
const sortedForScript = "\x00for a script"

// CalledByScript answers the arguments with which a script's command runs as a part of a transaction over several nodes. The locks of a script are not there to tell.
func (r *Row) CalledByScript(args [][]byte) [][]byte {
	if !r.Has(sorts) || !r.ArityOK(len(args)) {
		return args
	}
	return slices.Insert(slices.Clone(args), 2, []byte(sortedForScript)) // at the end, it might become the pattern that GET lacks
}

// parse reads the options, or replies the error.
func (s *sorting) parse(c *Ctx) bool {
	s.scripted = c.mode == modeScript
	for i := 2; i < len(c.Args); i++ {
		switch arg, left := c.Args[i], len(c.Args)-i-1; {
		case is(arg, "asc"):
			s.desc = false
		case is(arg, "desc"):
			s.desc = true
		case c.Takes && string(arg) == sortedForScript:
			s.scripted = true
		case is(arg, "alpha"):
			s.alpha = true
		case is(arg, "limit") && left >= 2:
			var ok, ok2 bool
			if s.offset, ok = IntArg(c, i+1); !ok {
				return false
			}
			if s.count, ok2 = IntArg(c, i+2); !ok2 {
				return false
			}
			i += 2
		case is(arg, "store") && left >= 1 && c.Row.Has(Write):
			i++
			s.dest = i
		case is(arg, "by") && left >= 1:
			i++
			s.by, s.byGiven = parseSortPattern(c.Args[i]), true
			if !s.by.star {
				s.unsorted = true
			} else if !inSlot(c, &s.by, c.Args[1]) {
				c.Out.Error("ERR BY option of SORT denied in Cluster mode.")
				return false
			}
		case is(arg, "get") && left >= 1:
			i++
			p := parseSortPattern(c.Args[i])
			if !inSlot(c, &p, c.Args[1]) {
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

func (s *sorting) run(c *Ctx) {
	r := c.ref(1)
	s.slot = r.Slot
	it := c.read(r)
	size, ok := sortSize(it)
	if !ok {
		c.Out.Error(resp.ErrWrongType)
		return
	}
	if s.storesPrepared(c) {
		return
	}
	first, end := s.window(size)
	if size > 0 && len(s.get) > 1 && s.repeatsTooMuch(c, end-first, it.Size()/size) {
		return
	}
	if s.dest > 0 && !s.byGiven && !s.needsKeys() && c.mayPrepare(size, 1, 2) {
		s.prepareAll(c, size, first, end)
		return
	}
	if size > 0 {
		first, end = s.load(it, size, first, end)
	}
	if s.byGiven && !s.unsorted {
		switch ok := s.weigh(c); {
		case s.lacks:
			return
		case !ok:
			c.Out.Error(errSortScores)
			return
		}
	}
	switch {
	case s.needsKeys():
	case s.dest == 0 && c.mayLeave(size, 1, 2):
		s.leave(c, first, end)
		return
	case s.dest > 0 && c.mayPrepare(size, 1, 2):
		s.prepare(c, first, end)
		return
	}
	s.finish(c, first, end)
}

// leave has a worker finish.
func (s *sorting) leave(c *Ctx, first, end int) {
	c.leave(func(c *Ctx) { s.finish(c, first, end) })
}

const errSortScores = "ERR One or more scores can't be converted into double"

// needsKeys reports whether the keyspace is still needed after the elements have been loaded, or whether the rest is
// quick. In both cases no worker can help.
func (s *sorting) needsKeys() bool {
	return s.unsorted || slices.ContainsFunc(s.get, func(p sortPattern) bool { return !p.self })
}

// finish sorts what is loaded, and replies or stores the elements from first to end.
func (s *sorting) finish(c *Ctx, first, end int) {
	if !s.put(c, first, end) {
		c.Out.Error(errSortScores)
		return
	}
	if s.dest == 0 {
		s.reply(c, s.order[first:end])
		return
	}
	list, ok := s.list(c, s.order[first:end])
	if !ok {
		c.Out.Error(ErrRepeats)
		return
	}
	s.store(c, list)
}

// put puts the elements from first to end into their places, or returns false where some have no score.
func (s *sorting) put(c *Ctx, first, end int) bool {
	if s.unsorted {
		return true
	}
	if !s.byGiven && !s.weigh(c) {
		return false
	}
	s.sort(first, end)
	return true
}

// window is the range of elements that LIMIT asks for, the end not included.
func (s *sorting) window(size int) (first, end int) {
	n := int64(size)
	from := min(max(s.offset, 0), n)
	if s.count < 0 {
		return int(from), size
	}
	return int(from), int(min(from+min(s.count, n), n))
}

// load copies the elements, and returns where those from first to end are among them: where their order is the collection's own, no
// others were copied.
func (s *sorting) load(it store.Item, size, first, end int) (int, int) {
	set := it.Type() == store.TypeSet
	if set && s.unsorted && (s.dest > 0 || s.scripted) { // a set has no order of its own that would be worth keeping
		s.unsorted, s.byGiven, s.alpha = false, false, true
	}
	from, to := 0, size
	if s.unsorted && !set {
		from, to = first, end
		first, end = 0, end-first
	}
	if to-from > keepSortElems {
		s.elems, s.order = slices.Grow(s.elems, to-from), slices.Grow(s.order, to-from)
	}
	if from < to {
		sortEach(it, from, to, s.unsorted && s.desc, func(e store.Element) {
			s.order = append(s.order, len(s.elems))
			s.elems = append(s.elems, sortElem{elem: s.keep(e)})
		})
	}
	return first, end
}

// weigh finds what each element is compared by. False: some scores are no numbers.
func (s *sorting) weigh(c *Ctx) (ok bool) {
	ok = true
	for i := range s.elems {
		e := &s.elems[i]
		by, found := store.Element{Str: e.elem}, true
		if s.byGiven {
			by, found = s.meaning(c, &s.by, e.elem)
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
			e.by = s.keep(by)
		}
	}
	return ok
}

// sort orders the elements, or with LIMIT of BY only those from first to end.
func (s *sorting) sort(first, end int) {
	switch {
	case end <= first:
	case s.byGiven && end-first < len(s.elems):
		partialSort(s.order, first, end-1, func(i, j *int) int { return s.compare(&s.elems[*i], &s.elems[*j]) })
	default:
		slices.SortFunc(s.order, func(i, j int) int {
			if order := s.compare(&s.elems[i], &s.elems[j]); order != 0 {
				return order
			}
			return cmp.Compare(i, j) // equal ones stay in the order of the collection
		})
	}
}

// compare tells which of two elements comes first.
func (s *sorting) compare(x, y *sortElem) (order int) {
	switch {
	case !s.alpha && x.score < y.score:
		order = -1
	case !s.alpha && x.score > y.score:
		order = 1
	case !s.alpha || !s.byGiven:
		order = bytes.Compare(x.elem, y.elem)
	case x.by == nil || y.by == nil:
		order = count(x.by != nil) - count(y.by != nil)
	default:
		order = bytes.Compare(x.by, y.by)
	}
	if s.desc {
		return -order
	}
	return order
}

func (s *sorting) reply(c *Ctx, order []int) {
	again := repeats{start: len(c.Out.B), limit: c.Table.Limits.LongReply}
	c.Out.Array(len(order) * max(1, len(s.get)))
	for _, i := range order {
		if len(s.get) == 0 {
			c.Out.Bulk(s.elems[i].elem)
		}
		for j := range s.get {
			if val, ok := s.meaning(c, &s.get[j], s.elems[i].elem); ok {
				c.element(val)
			} else {
				c.Out.Null()
			}
			if again.long(&c.Out) {
				if again.looked = true; s.findsTooMuch(c, order) {
					c.Out.B = c.Out.B[:again.start]
					c.Out.Error(ErrRepeats)
					return
				}
			}
		}
	}
}

// list is the result as it is stored, or false where too much of it repeats. What GET does not find is an empty element.
func (s *sorting) list(c *Ctx, order []int) (list [][]byte, ok bool) {
	const (
		ahead  = 1 << 20 // elements for which there is room at once, where several are found for each
		header = 24      // bytes of each in the list
	)
	list = make([][]byte, 0, min(len(order)*max(1, len(s.get)), max(len(order), ahead)))
	size, looked := 0, false
	for _, i := range order {
		if len(s.get) == 0 {
			list = append(list, s.elems[i].elem)
		}
		for j := range s.get {
			val, _ := s.meaning(c, &s.get[j], s.elems[i].elem)
			list = append(list, s.keep(val))
			if size += len(val.Str) + header; size > c.Table.Limits.LongReply && !looked {
				if looked = true; s.findsTooMuch(c, order) {
					return nil, false
				}
			}
		}
	}
	return list, true
}

// store makes a list of the result, and replies its length.
func (s *sorting) store(c *Ctx, list [][]byte) {
	r := c.ref(s.dest)
	if !hasRoomForAll(c, r, list) { // GET may have found more than the sorted key holds
		return
	}
	storeList(c, r, list)
	c.Out.Int(int64(len(list)))
}
