package lua

import "iter"

// thread is a Lua coroutine. It has its own goroutine, which never runs at the same time as its resumer.
type thread struct {
	object
	st     *State
	fn     Value
	status string
	from   *thread // the resumer; nil for the main thread
	values []Value // arguments of resume, or results of yield or return
	err    error   // the error that ended the coroutine

	next  func() (struct{}, bool)
	stop  func()
	yield func(struct{}) bool

	first *Call
	saved threadContext
}

// threadContext is the per-thread part of State. While a coroutine runs, thread.saved holds its resumer's context.
type threadContext struct {
	free                  *Call
	temps                 []Value
	weight, depth, native int
}

// Results of coroutine.status.
const (
	suspended = "suspended"
	running   = "running"
	normal    = "normal"
	dead      = "dead"
)

// newThread returns a coroutine that calls fn on its first resume.
func (st *State) newThread(fn Value) *thread {
	st.mem.charge(threadBytes)
	t := &thread{object: object{kind: KindThread}, st: st, fn: fn, status: suspended, first: &Call{st: st}}
	t.saved.free = t.first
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

// swap exchanges the current thread context with t. Inactive threads' frames still count against the stack limit.
func (st *State) swap(t *threadContext) {
	st.weightLimit -= st.weight - t.weight
	now := threadContext{st.free, st.temps, st.weight, st.depth, st.native}
	st.free, st.temps, st.weight, st.depth, st.native = t.free, t.temps, t.weight, t.depth, t.native
	*t = now
}

// resume runs t until it yields or ends, and returns its results.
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
	st.swap(&t.saved)
	_, alive := t.next()
	st.swap(&t.saved)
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

// end marks t dead and frees its stack, which would otherwise stay alive uncounted if a script keeps t.
func (t *thread) end() {
	delete(t.st.threads, t)
	*t = thread{object: t.object, status: dead}
}

// yield suspends the running coroutine and returns the arguments of the next resume.
func (c *Call) yield() []Value {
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

// endThreads terminates the suspended coroutines for which pick returns true.
func (st *State) endThreads(pick func(*thread) bool) {
	for t := range st.threads {
		if t.status != suspended || !pick(t) {
			continue
		}
		st.swap(&t.saved)
		t.stop()
		st.swap(&t.saved)
		t.end()
	}
}

// walk marks everything reachable from a suspended coroutine.
func (t *thread) walk(m *memory) {
	m.sum += threadBytes
	m.value(t.fn)
	m.values(t.values)
	m.markFrames(t.first, t.saved.free)
	m.values(t.saved.temps)
}
