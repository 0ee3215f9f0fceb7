package command

import (
	"encoding/binary"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/resp"
)

// Queue collects the commands of a transaction and encodes them as one request (see transaction.go).
type Queue struct {
	buf          []byte // queueHeaderBytes of padding, then all arguments as RESP
	plan         []byte
	args         int // number of arguments in buf
	n            int // number of commands
	marks        int // number of watched keys
	flags        Flag
	keyspaceWide bool
	readsOwned   bool
	consumes     bool

	trailer uint8 // the Caller's flags, appended to the plan unless 0
}

// queueHeaderBytes is the space reserved for the request's array header and name.
const queueHeaderBytes = 48

// Len returns the number of commands.
func (q *Queue) Len() int { return q.n }

// KeyspaceWide reports whether any command covers the whole keyspace.
func (q *Queue) KeyspaceWide() bool { return q.keyspaceWide }

// Consumes reports whether [Row.Consumes] is true of any command.
func (q *Queue) Consumes() bool { return q.consumes }

// Empty reports whether the transaction has neither commands nor watched keys.
func (q *Queue) Empty() bool { return q.args == 0 }

// Args returns the argument count of the encoded request.
func (q *Queue) Args() int { return q.args + 2 }

// Bytes returns the queue's size, excluding spare capacity.
func (q *Queue) Bytes() int { return len(q.buf) + len(q.plan) }

// Add queues a call of row. raw is its RESP encoding, args its argument count, and proto the reply's RESP version.
func (q *Queue) Add(row *Row, raw []byte, args int, db, proto uint8) {
	info := db
	if proto == 3 {
		info |= planProto3
	}
	q.add(info, args)
	raw = trimArrayHeader(raw)
	q.grow(len(raw))
	q.buf = longcopy.Append(q.buf, raw)
	q.n++
	q.keyspaceWide = q.keyspaceWide || row.Route == AllPrimaries
	q.consumes = q.consumes || row.Consumes(nil)
	q.flags |= row.Flags
	if row.Has(readsPatterns) || row.Has(scripted) {
		q.plan[0] |= planUndeclaredKeys
	}
}

// EncodedSize returns a bound for the size in bytes of a command in RESP.
func EncodedSize(args [][]byte) int {
	const framing = len("$4294967296\r\n\r\n")
	size := framing
	for _, arg := range args {
		size += len(arg) + framing
	}
	return size
}

// AddArgs queues a parsed command. flags are those of the client's command, and generated says that the planner derived
// args from it (see image.go).
func (q *Queue) AddArgs(flags Flag, args [][]byte, db, proto uint8, generated bool) {
	info := db
	if proto == 3 {
		info |= planProto3
	}
	if generated {
		info |= planGenerated
	}
	q.add(info, len(args))
	q.grow(EncodedSize(args))
	w := resp.Writer{B: q.buf}
	for _, arg := range args {
		w.Bulk(arg)
	}
	q.buf = w.B
	q.n++
	q.flags |= flags
}

// Reserve makes sure that n more bytes need no allocation.
func (q *Queue) Reserve(n int) {
	q.reserveHeader()
	q.buf = slices.Grow(q.buf, n)
}

// SetKeyspaceWide records that AddArgs queued a keyspace-wide command. See also [Row.ReadsOwnedSlots].
func (q *Queue) SetKeyspaceWide(readsOwned bool) { q.keyspaceWide, q.readsOwned = true, readsOwned }

// Writes reports whether any command may change keys or publish. Both need deduplication and atomicity.
func (q *Queue) Writes() bool { return q.flags&Write != 0 || q.Publishes() }

// Pushes reports whether a command has the flag [Pushes].
func (q *Queue) Pushes() bool { return q.flags&Pushes != 0 }

// Publishes reports whether a command is PUBLISH or SPUBLISH.
func (q *Queue) Publishes() bool { return q.flags&PubSub != 0 }

// longQueue is the size in bytes from which a growing queue is copied in chunks: one long copy would stall the process.
const longQueue = 256 << 10

// grow ensures capacity for n more bytes in a long queue. Short queues grow by append.
func (q *Queue) grow(n int) {
	if len(q.buf)+n >= longQueue {
		q.buf = longcopy.GrowPrivate(q.buf, n)
	}
}

func trimArrayHeader(raw []byte) []byte {
	for i, c := range raw {
		if c == '\n' {
			return raw[i+1:]
		}
	}
	return nil
}

// Watch makes the transaction run only if the key still has the version mark. Call it before the first Add.
func (q *Queue) Watch(key []byte, mark Mark, db uint8) { q.WatchEncoded(key, mark.Append(nil), db) }

// WatchEncoded is Watch for a key version that [Mark.Append] has already encoded.
func (q *Queue) WatchEncoded(key, mark []byte, db uint8) {
	q.add(db|planWatched, 2)
	w := resp.Writer{B: q.buf}
	w.Bulk(key)
	w.Bulk(mark)
	q.buf = w.B
	q.marks++
}

// A queue's first allocation, and the part of it that holds the plan.
const initialQueueBytes, initialPlanBytes = 224, 16

func (q *Queue) reserveHeader() {
	if q.buf == nil {
		first := make([]byte, initialQueueBytes)
		q.plan, q.buf = first[:0:initialPlanBytes], first[initialPlanBytes:initialPlanBytes]
	}
	if len(q.buf) == 0 {
		var header [queueHeaderBytes]byte
		q.buf = append(q.buf, header[:]...)
	}
}

func (q *Queue) add(info uint8, args int) {
	q.reserveHeader()
	q.plan = binary.AppendUvarint(append(q.plan, info), uint64(args))
	q.args += args
}

// Request returns the encoded transaction, which is valid until the queue changes.
func (q *Queue) Request() []byte {
	q.reserveHeader()
	w := resp.Writer{B: q.buf[:0:queueHeaderBytes]}
	w.Array(q.Args())
	w.BulkString(internalNames[q.kind()])
	start := queueHeaderBytes - len(w.B)
	copy(q.buf[start:], w.B)
	q.grow(len(q.plan) + queueHeaderBytes)
	w.B = q.buf
	plan := q.plan
	if q.trailer != 0 {
		plan = append(plan, q.trailer, 0)
	}
	w.Bulk(plan)
	q.buf = w.B[:len(q.buf)] // drop the plan, so that Request can be called again
	return w.B[start:]
}

func (q *Queue) kind() internalKind {
	switch {
	case q.readsOwned:
		return execReadsOwned
	case q.keyspaceWide:
		return execAllSlots
	case !q.Writes():
		return execReads
	case q.flags&DenyOOM == 0:
		return execWrites
	}
	return execAllocates
}

// maxKeptQueue is the largest combined capacity of buf and plan that Reset keeps for reuse, in bytes.
const maxKeptQueue = 4 << 10

// Reset empties the queue.
func (q *Queue) Reset() {
	buf, plan := q.buf[:0], q.plan[:0]
	if cap(buf)+cap(plan) > maxKeptQueue {
		buf, plan = nil, nil
	}
	*q = Queue{buf: buf, plan: plan}
}
