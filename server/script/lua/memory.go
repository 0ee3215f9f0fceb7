package lua

import "github.com/ringcache/ringcache/internal/longcopy"

// The sizes in bytes that memory is counted by, beside those of tables.
const (
	textBytes     = 48
	functionBytes = 128
	cellBytes     = 32
	threadBytes   = 16 << 10 // a goroutine, and its first calls
)

// memory counts what a run uses.
//
// Go's garbage collector cannot say how much memory belongs to whom. So everything that a script makes adds to a sum. When the
// sum reaches the limit, a walk over all that the script can still reach tells how much that is, and the sum goes on from
// there. The walk happens at most once for each fifth of the limit that is allocated.
//
// All that is in use must be found on the way: a value that an expression holds while it calls a function lies in State.temps,
// and bytes that a library function collects are in held.
type memory struct {
	st    *State
	limit int
	most  int // that this run may use; limit, or less
	used  int // at least what is reachable
	piece int // the most that was allocated at once
	held  int // by library functions, outside of values
	epoch uint32
	work  []*object
	sum   int

	exhausted bool // a run has been refused memory
	measured  int  // bytes that the pinned values could reach at the last walk of [State.Retained]
	grown     int  // bytes that runs have allocated since
	largest   int  // bytes of the largest string or table that the last walk has found

	retainedPiece int // what piece begins with: a run may work on long values that earlier ones have allocated
}

// charge counts n more bytes, before they are allocated.
func (m *memory) charge(n int) {
	m.st.steps -= n / stepBytes
	m.piece = max(m.piece, n)
	if m.used += n; m.used > m.most {
		m.recount(n)
	}
}

// recount finds out what is still in use, and throws an error if that is too much.
func (m *memory) recount(n int) {
	if m.most < m.limit {
		m.st.Over()
	}
	m.used -= n
	live := 0
	if n < m.limit {
		m.st.check()
		live = m.live()
	}
	if live+n > m.limit/5*4 || n >= m.limit {
		m.exhausted = true
		panic(&Error{Value: notEnoughMemory})
	}
	m.used = live + n
}

func (m *memory) reset() {
	m.used, m.held, m.piece = 0, 0, m.retainedPiece
	m.work = nil
}

// minGrowth is how many bytes runs may allocate between two walks of [State.Retained], however little is pinned.
const minGrowth = 64 << 10

// Retained returns an upper bound of the bytes that the pinned values hold. It belongs between each run and
// [State.Clean]. It walks the values only when the bound has doubled, so it costs in proportion to what runs allocate.
//
// ok is false if the State must not be used again: a walk has found more than limit bytes or a suspended coroutine, or
// the run was refused memory, which may have left the values half updated.
func (st *State) Retained(limit int) (bytes int, ok bool) {
	m := &st.mem
	if m.exhausted {
		return 0, false
	}
	m.grown += m.used
	m.retainedPiece = m.piece
	if m.grown > max(m.measured, minGrowth) || len(st.threads) > 0 {
		st.more, st.temps = forget(st.more), forget(st.temps)
		m.measured, m.grown = m.live(), 0
		m.retainedPiece = m.largest
	}
	return m.measured + m.grown, m.measured <= limit && len(st.threads) == 0
}

// live is the number of bytes that the run can reach.
func (m *memory) live() int {
	st := m.st
	m.epoch = max(m.epoch+1, 1) // new objects have the mark 0
	m.sum, m.largest = m.held, 0
	m.reach(&st.globals.object)
	m.values(st.more)
	m.values(st.pins)
	free, temps := st.free, st.temps
	for t := st.current; t != nil; t = t.from {
		t.mark = m.epoch
		m.sum += threadBytes
		m.values(t.values)
		m.call(t.first, free)
		m.values(temps)
		free, temps = t.turn.free, t.turn.temps
	}
	m.call(st.first, free)
	m.values(temps)
	for len(m.work) > 0 {
		o := m.work[len(m.work)-1]
		m.work = m.work[:len(m.work)-1]
		m.visit(o)
	}
	m.work = nil
	// Coroutines that nobody can resume have goroutines all the same.
	st.endThreads(func(t *thread) bool { return t.mark != m.epoch })
	return m.sum
}

// call walks the calls from c to the first free one.
func (m *memory) call(c, free *Call) {
	for ; c != nil && c != free; c = c.next {
		m.values(c.r[:])
		m.values(c.Args)
		m.value(c.out)
		for _, cell := range c.cells {
			m.cell(cell)
		}
		if c.fn != nil {
			m.reach(&c.fn.object)
		}
		m.sum += 700
	}
}

func (m *memory) values(vs []Value) {
	for _, v := range vs {
		m.value(v)
	}
	m.sum += len(vs) * valueBytes
}

func (m *memory) value(v Value) {
	if v.ref != nil && !v.ref.shared {
		m.reach(v.ref)
	}
}

func (m *memory) cell(c *cell) {
	if c != nil && c.mark != m.epoch {
		c.mark = m.epoch
		m.sum += cellBytes
		m.value(c.v)
	}
}

// reach notes an object that is to be visited.
func (m *memory) reach(o *object) {
	if o.shared || o.mark == m.epoch {
		return
	}
	o.mark = m.epoch
	if o.kind == KindString {
		n := len((Value{ref: o}).text().s)
		m.sum, m.largest = m.sum+textBytes+n, max(m.largest, n)
		return
	}
	m.work = append(m.work, o)
}

func (m *memory) visit(o *object) {
	switch v := (Value{ref: o}); o.kind {
	case KindTable:
		t := v.table()
		m.sum += tableBytes + len(t.nodes)*nodeBytes
		m.largest = max(m.largest, len(t.array)*valueBytes+len(t.nodes)*nodeBytes)
		m.values(t.array)
		for i := range t.nodes {
			m.value(t.nodes[i].key)
			m.value(t.nodes[i].val)
		}
		if t.meta != nil {
			m.reach(&t.meta.object)
		}
	case KindFunction:
		fn := v.function()
		m.sum += functionBytes
		m.values(fn.bound)
		for _, c := range fn.cells {
			m.cell(c)
		}
		if fn.env != nil {
			m.reach(&fn.env.object)
		}
		if fn.proto != nil {
			m.chunk(fn.proto.chunk)
		}
	case KindUserdata:
		m.sum += tableBytes
		if meta := v.userdata().meta; meta != nil {
			m.reach(&meta.object)
		}
	case KindThread:
		v.thread().walk(m)
	}
}

// chunk counts code that the run itself has compiled.
func (m *memory) chunk(ch *chunk) {
	if ch.size > 0 && ch.mark != m.epoch {
		ch.mark = m.epoch
		m.sum += ch.size
	}
}

// String makes a string for this run.
func (st *State) String(s string) Value {
	st.mem.charge(textBytes + len(s))
	return made(s)
}

// made is a string whose memory is counted already.
func made(s string) Value {
	t := &text{object: object{kind: KindString}, s: s}
	return Value{ref: &t.object}
}

// Hold counts n bytes that a library function keeps outside of values, or, with a negative n, no longer keeps. After an
// error, what was held since is given back by itself.
func (c *Call) Hold(n int) {
	if n > 0 {
		c.st.mem.charge(n)
	}
	c.st.mem.held += n
}

// NewTable makes a table with room for keys from 1 to array, and for others.
func (st *State) NewTable(array, others int) *Table {
	if array == 0 && others == 1 { // as each status reply: one allocation will do
		st.mem.charge(tableBytes + nodeBytes)
		both := &struct {
			Table
			only [1]node
		}{}
		both.kind, both.nodes, both.free = KindTable, both.only[:], 1
		return &both.Table
	}
	st.mem.charge(tableBytes)
	t := &Table{object: object{kind: KindTable}}
	if array > 0 || others > 0 {
		t.resize(&st.mem, array, others)
	}
	return t
}

// Part makes a string of a part of another one. It is a copy: else it would keep all of the other one, which nobody counts.
func (c *Call) Part(s string) Value {
	c.st.mem.charge(textBytes + len(s))
	return made(longcopy.Text(longcopy.View(s)))
}
