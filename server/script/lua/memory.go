package lua

import "github.com/ringcache/ringcache/internal/longcopy"

// Bytes charged per object. Those for tables are in table.go.
const (
	textBytes     = 48
	functionBytes = 128
	cellBytes     = 32
	threadBytes   = 16 << 10 // a goroutine and its first frames
)

// memory enforces a run's memory limit.
//
// Go's garbage collector cannot attribute memory to a run, so every allocation is added to a counter. At the limit, a
// mark pass resets the counter to the reachable size. At least a fifth of the limit is allocated between passes.
//
// The pass must find everything in use: temporaries are rooted in State.temps, and library buffers counted in held.
type memory struct {
	st       *State
	limit    int
	runLimit int // bytes allowed in the current run; at most m.limit
	used     int // upper bound on the reachable bytes
	maxAlloc int // bytes of the largest single allocation
	held     int // bytes in library functions' buffers
	epoch    uint32
	work     []*object
	sum      int

	quota    *Quota // if not nil, runLimit grows on demand
	acquired int    // bytes taken from quota

	exhausted bool // a run has run out of memory
	measured  int  // bytes reachable from pinned values at the last pass of [State.Retained]
	grown     int  // bytes allocated since m.measured was computed
	largest   int  // size of the largest string or table in the last pass

	retainedMaxAlloc int // initial maxAlloc, since a run may use large values pinned by earlier runs
}

// charge counts n more bytes, before they are allocated.
func (m *memory) charge(n int) {
	m.st.steps -= n / stepBytes
	m.maxAlloc = max(m.maxAlloc, n)
	if m.used += n; m.used > m.runLimit {
		m.recount(n)
	}
}

// recount measures the reachable memory, and raises an error if n more bytes would exceed 80% of the limit.
func (m *memory) recount(n int) {
	if m.st.extend(); m.used <= m.runLimit {
		return
	}
	if m.runLimit < m.limit && m.quota == nil {
		m.st.Over()
	}
	m.used -= n
	live := 0
	if n < m.limit {
		m.st.check()
		live = m.live()
	}
	if live+n > m.limit/5*4 || n >= m.limit || m.quota != nil && !m.grow(live+n) {
		m.exhausted = true
		panic(&Error{Value: notEnoughMemory})
	}
	m.used = live + n
}

func (m *memory) reset() {
	if m.quota != nil {
		m.quota.release(m.acquired)
		m.quota, m.acquired, m.runLimit = nil, 0, m.limit
	}
	m.used, m.held, m.maxAlloc = 0, 0, m.retainedMaxAlloc
	m.work = nil
}

// minGrowth is the fewest bytes that runs allocate before [State.Retained] measures again.
const minGrowth = 64 << 10

// Retained returns an upper bound on the bytes held by pinned values. Call it after each run, before [State.Clean]. It
// measures only when the bound has doubled, so its cost is proportional to allocation.
//
// ok is false if the State must be discarded: it retains more than limit bytes or a suspended coroutine, or the run ran
// out of memory and may have left values half updated.
func (st *State) Retained(limit int) (bytes int, ok bool) {
	m := &st.mem
	if m.exhausted {
		return 0, false
	}
	m.grown += m.used
	m.retainedMaxAlloc = m.maxAlloc
	if m.grown > max(m.measured, minGrowth) || len(st.threads) > 0 {
		st.more, st.temps = resetValues(st.more), resetValues(st.temps)
		m.measured, m.grown = m.live(), 0
		m.retainedMaxAlloc = m.largest
	}
	return m.measured + m.grown, m.measured <= limit && len(st.threads) == 0
}

// live runs a mark pass and returns the reachable bytes.
func (m *memory) live() int {
	st := m.st
	m.epoch = max(m.epoch+1, 1) // new objects have the mark 0
	m.sum, m.largest = m.held, 0
	m.mark(&st.globals.object)
	m.values(st.more)
	m.values(st.pins)
	free, temps := st.free, st.temps
	for t := st.current; t != nil; t = t.from {
		t.mark = m.epoch
		m.sum += threadBytes
		m.values(t.values)
		m.markFrames(t.first, free)
		m.values(temps)
		free, temps = t.saved.free, t.saved.temps
	}
	m.markFrames(st.first, free)
	m.values(temps)
	for len(m.work) > 0 {
		o := m.work[len(m.work)-1]
		m.work = m.work[:len(m.work)-1]
		m.visit(o)
	}
	m.work = nil
	// Stop unreachable coroutines, or their goroutines would leak.
	st.endThreads(func(t *thread) bool { return t.mark != m.epoch })
	return m.sum
}

// markFrames marks the frames from c up to, but not including, free.
func (m *memory) markFrames(c, free *Call) {
	for ; c != nil && c != free; c = c.next {
		m.values(c.r[:])
		m.values(c.Args)
		m.value(c.out)
		for _, cell := range c.cells {
			m.cell(cell)
		}
		if c.fn != nil {
			m.mark(&c.fn.object)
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
		m.mark(v.ref)
	}
}

func (m *memory) cell(c *cell) {
	if c != nil && c.mark != m.epoch {
		c.mark = m.epoch
		m.sum += cellBytes
		m.value(c.v)
	}
}

// mark marks o and queues it to be visited.
func (m *memory) mark(o *object) {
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
			m.mark(&t.meta.object)
		}
	case KindFunction:
		fn := v.function()
		m.sum += functionBytes
		m.values(fn.bound)
		for _, c := range fn.cells {
			m.cell(c)
		}
		if fn.env != nil {
			m.mark(&fn.env.object)
		}
		if fn.proto != nil {
			m.chunk(fn.proto.chunk)
		}
	case KindUserdata:
		m.sum += tableBytes
		if meta := v.userdata().meta; meta != nil {
			m.mark(&meta.object)
		}
	case KindThread:
		v.thread().walk(m)
	}
}

// chunk counts code that a script compiled with load or loadstring.
func (m *memory) chunk(ch *chunk) {
	if ch.size > 0 && ch.mark != m.epoch {
		ch.mark = m.epoch
		m.sum += ch.size
	}
}

// String returns s as a Lua string, charged to this run.
func (st *State) String(s string) Value {
	st.mem.charge(textBytes + len(s))
	return unchargedString(s)
}

// unchargedString returns s as a Lua string. The caller accounts for its memory.
func unchargedString(s string) Value {
	t := &text{object: object{kind: KindString}, s: s}
	return Value{ref: &t.object}
}

// Hold charges n bytes of a library function's own memory, or releases them if n is negative. An error releases them
// automatically.
func (c *Call) Hold(n int) {
	if n > 0 {
		c.st.mem.charge(n)
	}
	c.st.mem.held += n
}

// NewTable returns a table with the given capacities for its array and hash parts.
func (st *State) NewTable(array, others int) *Table {
	if array == 0 && others > 0 && others <= maxEmbeddedNodes {
		return st.newRecord(others)
	}
	st.mem.charge(tableBytes)
	t := &Table{object: object{kind: KindTable}}
	if array > 0 || others > 0 {
		t.resize(&st.mem, array, others)
	}
	return t
}

// maxEmbeddedNodes is the largest hash part that shares an allocation with its table.
const maxEmbeddedNodes = 4

// newRecord returns a table for 1 to maxEmbeddedNodes fields, such as a status reply.
func (st *State) newRecord(fields int) (t *Table) {
	switch fields {
	case 1:
		both := new(withStorage[Table, [1]node])
		t, both.head.nodes = &both.head, both.storage[:]
	case 2:
		both := new(withStorage[Table, [2]node])
		t, both.head.nodes = &both.head, both.storage[:]
	default:
		both := new(withStorage[Table, [maxEmbeddedNodes]node])
		t, both.head.nodes = &both.head, both.storage[:]
	}
	t.kind, t.free = KindTable, len(t.nodes)
	st.mem.charge(tableBytes + len(t.nodes)*nodeBytes)
	return t
}

// Part returns a copy of the substring s, which would otherwise keep its parent alive uncounted.
func (c *Call) Part(s string) Value { return c.Bytes(longcopy.UnsafeBytes(s)) }

// Bytes returns a copy of b as a Lua string. A short one shares an allocation with its header.
func (c *Call) Bytes(b []byte) Value {
	c.st.mem.charge(textBytes + len(b))
	switch {
	case len(b) <= 16:
		t := new(withStorage[text, [16]byte])
		return t.head.fill(t.storage[:], b)
	case len(b) <= 32:
		t := new(withStorage[text, [32]byte])
		return t.head.fill(t.storage[:], b)
	}
	return unchargedString(longcopy.String(b))
}

// withStorage is an object and the array that it points to, for a single allocation.
type withStorage[Head, Array any] struct {
	head    Head
	storage Array
}

// fill makes a new text a copy of b, which it keeps in storage.
func (t *text) fill(storage, b []byte) Value {
	t.kind, t.s = KindString, longcopy.UnsafeString(storage[:copy(storage, b)])
	return Value{ref: &t.object}
}
