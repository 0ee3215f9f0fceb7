package replicator

import "unsafe"

// ZeroCopyMin is the size in bytes from which borrowing an argument beats copying it.
const LendFrom = 1 << 20

// borrowed is memory of the request that an event loop is about to run.
type lent struct {
	bytes []byte
	place bool // the bytes will become a key's value, and may then change
}

// ShareRequest promises that the request about to run never changes, so streams may keep a long argument without
// copying it. Call it with nil afterwards.
func (l *Loop) Lend(request []byte) { l.lend(request, false) }

// ShareValue is like ShareRequest for an argument in keyspace memory. Streams that did not pre-send it must copy it.
func (l *Loop) LendPlace(value []byte) { l.lend(value, true) }

func (l *Loop) lend(p []byte, place bool) {
	if p == nil {
		l.lent.Store(nil)
		return
	}
	l.lent.Store(&lent{p, place})
}

// findBorrowed returns the shared memory that contains p, or nil.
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

// within reports whether p is a subslice of all.
func within(p, all []byte) bool {
	at, begin := uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(unsafe.Pointer(unsafe.SliceData(all)))
	return begin <= at && at+uintptr(len(p)) <= begin+uintptr(len(all))
}

// isBorrowed reports whether an effect's last argument is long and shared.
func (c *Replicator) isLent(args [][]byte) bool { return c.lentBy(args[len(args)-1]) != nil }

func (c *Replicator) changes(p []byte) bool {
	of := c.lentBy(p)
	return of != nil && of.place
}
