// Package wait has an event loop's queue of requests and connections that cannot proceed yet. The reason of an entry
// says which event retries it, and the queue is FIFO among the entries that are retried together.
package wait

import "time"

// Reason says what an entry waits for.
type Reason uint8

// The reasons. A wake-up (request.Loop.Wake) retries Resent, then Held, then Unavailable and Busy together,
// then Paced.
const (
	None        Reason = iota
	Resent             // like Held, but later requests already wait for this one
	Held               // a request that has left its session waits to be routed, until its deadline
	Unavailable        // a session's next command waits for a primary, the lease or a slot lock, until its deadline
	Busy               // a session's next command waits for capacity, or for a confirmation such as a fence
	Paced              // a session's next command waits until the memory ledger is below its hard mark
	Memory             // a session's next command waits for its turn in the memory ledger, which retries it
	Order              // a session's next command waits for its earlier ones, whose replies retry it
	Turn               // a backlog's transactions wait until fewer are in flight
	Paused             // a session's next command waits for the end of CLIENT PAUSE
	SlowClient         // a client must read its replies; checked at each tick
	SlowPeer           // another node must read its replies, or memory is short; checked after each batch
	reasons
)

// Entry is a position in a Queue. It must not be copied while it is queued.
type Entry struct {
	Why      Reason        // None unless queued; only the queue sets it
	Since    time.Duration // monotonic: when Deadline was first set
	Deadline time.Duration // monotonic: when the request fails; 0 = never

	owner      any
	prev, next *Entry
}

// Queue adds, moves and removes entries in constant time. The zero value is ready to use.
type Queue struct {
	lists [reasons]Entry // sentinels of circular lists
	count [reasons]int
}

func (q *Queue) list(why Reason) *Entry {
	if why == Busy { // a command often alternates between the two, and must keep its turn
		why = Unavailable
	}
	l := &q.lists[why]
	if l.next == nil {
		l.prev, l.next = l, l
	}
	return l
}

// Put queues e, or changes its reason. It keeps its position if the same event still retries it.
func (q *Queue) Put(e *Entry, owner any, why Reason) {
	if l := q.list(why); l != q.list(e.Why) {
		q.Remove(e)
		e.prev, e.next = l.prev, l
		l.prev.next, l.prev = e, e
	} else {
		q.count[e.Why]--
	}
	e.Why, e.owner = why, owner
	q.count[why]++
}

// Remove takes e out, if it is queued.
func (q *Queue) Remove(e *Entry) {
	if e.Why != None {
		q.count[e.Why]--
		e.prev.next, e.next.prev = e.next, e.prev
		e.Why, e.prev, e.next = None, nil, nil
	}
}

// Len returns the number of entries with any of the reasons.
func (q *Queue) Len(of ...Reason) (n int) {
	for _, why := range of {
		n += q.count[why]
	}
	return n
}

// Owners returns a snapshot of what waits for the reasons, oldest first within each. Unavailable includes Busy.
func Owners[T any](q *Queue, of ...Reason) []T {
	owners := make([]T, 0, q.Len(of...))
	for _, why := range of {
		l := q.list(why)
		for e := l.next; e != l; e = e.next {
			owners = append(owners, e.owner.(T))
		}
	}
	return owners
}

// First returns what has waited longest for a reason, or the zero value.
func First[T any](q *Queue, why Reason) (owner T) {
	if l := q.list(why); l.next != l {
		owner = l.next.owner.(T)
	}
	return owner
}

// LongestHold returns the age of the oldest request that waits for its slot to be served, or 0.
func (q *Queue) LongestHold(now time.Duration) (age time.Duration) {
	for _, why := range []Reason{Resent, Held, Unavailable} {
		l := q.list(why)
		for e := l.next; e != l; e = e.next {
			if e.Why == why {
				age = max(age, now-e.Since)
			}
		}
	}
	return age
}
