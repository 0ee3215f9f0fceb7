package replicator

import "unsafe"

// LendFrom is the length in bytes from which it is worth while to lend a request.
const LendFrom = 1 << 20

// lent are bytes of the request that a loop is about to run.
type lent struct {
	bytes []byte
	place bool // they lie in the keyspace, and become a key's
}

// Lend says that nobody changes the bytes of a request any more, which this loop is about to run, so that streams may keep a long argument without a copy of their own. nil
// ends that.
func (l *Loop) Lend(request []byte) { l.lend(request, false) }

// LendPlace is Lend for an argument that lies where it will be a key's value. Streams that have not had it before make a copy.
func (l *Loop) LendPlace(value []byte) { l.lend(value, true) }

func (l *Loop) lend(p []byte, place bool) {
	if p == nil {
		l.lent.Store(nil)
		return
	}
	l.lent.Store(&lent{p, place})
}

// lentBy answers what is lent that has p in it, or nil.
func (c *Replicator) lentBy(p []byte) *lent {
	if len(p) < LendFrom {
		return nil
	}
	for _, l := range c.loops {
		if of := l.lent.Load(); of != nil && within(p, of.bytes) {
			return of
		}
	}
	return nil
}

// within reports whether p is a part of the same memory as all.
func within(p, all []byte) bool {
	at, begin := uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(unsafe.Pointer(unsafe.SliceData(all)))
	return begin <= at && at+uintptr(len(p)) <= begin+uintptr(len(all))
}

// isLent reports whether the last argument of an effect is long, and has been lent.
func (c *Replicator) isLent(args [][]byte) bool { return c.lentBy(args[len(args)-1]) != nil }

// changes reports whether long bytes that go to a stream may change later.
func (c *Replicator) changes(p []byte) bool {
	of := c.lentBy(p)
	return of != nil && of.place
}
