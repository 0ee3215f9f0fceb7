package lua

import "iter"

// thread is a coroutine. It runs on a goroutine of its own, which takes turns with that of whoever resumes it.
type thread struct {
	object
	st     *State
	fn     Value
	status string
	from   *thread // who resumed it; nil is the main thread
	values []Value // on the way in or out
	err    error   // that ended it

	next  func() (struct{}, bool)
	stop  func()
	yield func(struct{}) bool

	first *Call
	turn  turn
}

// turn is what a thread has of its own in State while it runs. Meanwhile, turn of the running thread has those of whoever
// resumed it.
type turn struct {
	free                  *Call
	temps                 []Value
	weight, depth, native int
}

// The states that coroutine.status answers.
const (
	suspended = "suspended"
	running   = "running"
	normal    = "normal"
	dead      = "dead"
)

// newThread makes a coroutine that calls fn when it is resumed first.
func (st *State) newThread(fn Value) *thread {
	st.mem.charge(threadBytes)
	t := &thread{object: object{kind: KindThread}, st: st, fn: fn, status: suspended, first: &Call{st: st}}
	t.turn.free = t.first
	t.next, t.stop = iter.Pull(func(yield func(struct{}) bool) {
		t.yield = yield
		root := &Call{st: st}
		var first Value
		if first, t.err = st.protect(func() Value { return root.Invoke(fn, t.values...) }); t.err == nil {
			t.values = root.Results(first)
		}
	})
	st.threads[t] = struct{}{}
	return t
}

// swap exchanges what the running thread has in State with t. The calls of threads that wait still take room.
func (st *State) swap(t *turn) {
	st.room -= st.weight - t.weight
	now := turn{st.free, st.temps, st.weight, st.depth, st.native}
	st.free, st.temps, st.weight, st.depth, st.native = t.free, t.temps, t.weight, t.depth, t.native
	*t = now
}

// resume runs t until it yields or ends, and returns what it gives.
func (st *State) resume(t *thread, args []Value) ([]Value, error) {
	if st.resumes == maxNative {
		return nil, &Error{Value: Constant("C stack overflow")}
	}
	from := st.current
	if from != nil {
		from.status = normal
	}
	t.values, t.from, t.status, st.current = append([]Value(nil), args...), from, running, t
	st.resumes++
	st.swap(&t.turn)
	_, alive := t.next()
	st.swap(&t.turn)
	st.resumes--
	st.current, t.from, t.status = from, nil, suspended
	if from != nil {
		from.status = running
	}
	values, err := t.values, t.err
	if !alive {
		t.end()
	}
	return values, err
}

// end marks a coroutine as dead, and drops its stack: a script may keep the coroutine, and no walk would count that.
func (t *thread) end() {
	delete(t.st.threads, t)
	*t = thread{object: t.object, status: dead}
}

// pause ends a turn of the running coroutine, and returns what it is resumed with.
func (c *Call) pause() []Value {
	t := c.st.current
	if t == nil || c.st.native > 1 {
		c.Throw(c.st.String("attempt to yield across metamethod/C-call boundary"))
	}
	t.values = append([]Value(nil), c.Args...)
	if !t.yield(struct{}{}) {
		panic(&Error{Stopped: true})
	}
	return t.values
}

// endThreads ends the coroutines that are picked. None of them may be running.
func (st *State) endThreads(pick func(*thread) bool) {
	for t := range st.threads {
		if t.status != suspended || !pick(t) {
			continue
		}
		st.swap(&t.turn)
		t.stop()
		st.swap(&t.turn)
		t.end()
	}
}

// walk counts what a coroutine that waits can reach.
func (t *thread) walk(m *memory) {
	m.sum += threadBytes
	m.value(t.fn)
	m.values(t.values)
	m.call(t.first, t.turn.free)
	m.values(t.turn.temps)
}
