package replicator

import (
	"unsafe"

	"github.com/ringcache/ringcache/replication"
)

// ZeroCopyMin is the size in bytes from which borrowing an argument beats copying it.
const ZeroCopyMin = 1 << 20

// borrowed is memory of the request that an event loop is about to run.
type borrowed struct {
	bytes      []byte
	inKeyspace bool // the bytes will become a key's value, and may then change
}

// ShareRequest promises that the request about to run never changes, so streams may keep a long argument without
// copying it. Call it with nil afterwards.
func (l *Loop) ShareRequest(request []byte) { l.share(request, false) }

// ShareValue is like ShareRequest for an argument in keyspace memory. Streams that did not pre-send it must copy it.
func (l *Loop) ShareValue(value []byte) { l.share(value, true) }

func (l *Loop) share(p []byte, inKeyspace bool) {
	if p == nil {
		l.borrowed.Store(nil)
		return
	}
	l.borrowed.Store(&borrowed{p, inKeyspace})
}

// findBorrowed returns the shared memory that contains p, or nil.
func (rep *Replicator) findBorrowed(p []byte) *borrowed {
	if len(p) < ZeroCopyMin {
		return nil
	}
	for _, l := range rep.loops {
		if of := l.borrowed.Load(); of != nil && within(p, of.bytes) {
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

// borrowedArg returns the index of an effect's long and shared argument that streams need not copy, or 0.
func (rep *Replicator) borrowedArg(args [][]byte) int {
	long := len(args) - 1
	if long > replication.PayloadArg && rep.host.Table.IsSlowEffect(args) && rep.supportsRetained() {
		long = replication.PayloadArg
	}
	if rep.findBorrowed(args[long]) == nil {
		return 0
	}
	return long
}

func (rep *Replicator) isMutable(p []byte) bool {
	of := rep.findBorrowed(p)
	return of != nil && of.inKeyspace
}
