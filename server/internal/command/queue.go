package command

import (
	"encoding/binary"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/resp"
)

// Queue collects the commands of a transaction, and makes the request of them that their owner runs: see transaction.go.
type Queue struct {
	buf   []byte // queueHead bytes of room, then the arguments of all commands as RESP
	plan  []byte
	args  int // in buf
	n     int // commands
	marks int // watched keys
	flags Flag
	wide  bool // a command is about all keys
	own   bool // see Widen
	takes bool // a command replies with what it removes

	trailer uint8 // see SetCaller
}

// queueHead is room for what stands before the arguments in the request.
const queueHead = 48

// Len is how many commands there are.
func (q *Queue) Len() int { return q.n }

// Wide reports whether a command is about all keys.
func (q *Queue) Wide() bool { return q.wide }

// Takes reports whether a command replies with what it removes, so that this is lost if the reply is.
func (q *Queue) Takes() bool { return q.takes }

// Empty reports whether the transaction has neither commands nor watched keys.
func (q *Queue) Empty() bool { return q.args == 0 }

// Args is how many arguments the request has.
func (q *Queue) Args() int { return q.args + 2 }

// Bytes is how much memory the queue uses, without the room for more.
func (q *Queue) Bytes() int { return len(q.buf) + len(q.plan) }

// Add queues a call of row, which is raw as RESP and has so many arguments. It runs on a database, and is answered in a version of RESP.
func (q *Queue) Add(row *Row, raw []byte, args int, db, proto uint8) {
	info := db
	if proto == 3 {
		info |= planProto3
	}
	q.add(info, args)
	raw = withoutCount(raw)
	q.grow(len(raw))
	q.buf = longcopy.Append(q.buf, raw)
	q.n++
	q.wide = q.wide || row.Route == Everywhere
	q.takes = q.takes || row.Takes(nil)
	q.flags |= row.Flags
	if row.Has(sorts) || row.Has(scripted) {
		q.plan[0] |= planSorts
	}
}

// AddArgs queues a command that belongs to one with such flags. made says that it is not that of the client, but what a node has made of it: see image.go.
func (q *Queue) AddArgs(flags Flag, args [][]byte, db, proto uint8, made bool) {
	info := db
	if proto == 3 {
		info |= planProto3
	}
	if made {
		info |= planMade
	}
	q.add(info, len(args))
	w := resp.Writer{B: q.buf}
	for _, arg := range args {
		q.grow(len(arg))
		w.Bulk(arg)
	}
	q.buf = w.B
	q.n++
	q.flags |= flags
}

// Widen says that a command of AddArgs is about all keys. For own, see [Row.ReadsOwn].
func (q *Queue) Widen(own bool) { q.wide, q.own = true, own }

// Writes reports whether a command may change keys, or publishes. Either must be done once, and only if all of the transaction is.
func (q *Queue) Writes() bool { return q.flags&Write != 0 || q.Publishes() }

// Publishes reports whether a command is PUBLISH or SPUBLISH.
func (q *Queue) Publishes() bool { return q.flags&PubSub != 0 }

// longQueue is the size in bytes from which a queue is moved in pieces when it has to grow: a copy in one go would hold up the whole process.
const longQueue = 256 << 10

// grow makes room for n more bytes in a long queue.
func (q *Queue) grow(n int) {
	need := len(q.buf) + n
	if need <= cap(q.buf) || need < longQueue {
		return
	}
	grown := longcopy.Room(need + max(need/4, min(need, 64<<20)))[:len(q.buf)]
	longcopy.Copy(grown, q.buf)
	q.buf = grown
}

// withoutCount is a request without its first line, which says how many arguments it has.
func withoutCount(raw []byte) []byte {
	for i, c := range raw {
		if c == '\n' {
			return raw[i+1:]
		}
	}
	return nil
}

// Watch has the transaction done only if a key is as it was when it got a mark. It comes before the first Add.
func (q *Queue) Watch(key []byte, mark Mark, db uint8) { q.WatchAs(key, mark.Append(nil), db) }

// WatchAs is Watch for a mark as it stands in a transaction.
func (q *Queue) WatchAs(key, mark []byte, db uint8) {
	q.add(db|planWatched, 2)
	w := resp.Writer{B: q.buf}
	w.Bulk(key)
	w.Bulk(mark)
	q.buf = w.B
	q.marks++
}

// A queue begins with firstQueue bytes of memory, of which firstPlan are for its plan.
const firstQueue, firstPlan = 224, 16

// begin leaves room for the head of the request.
func (q *Queue) begin() {
	if q.buf == nil {
		first := make([]byte, firstQueue)
		q.plan, q.buf = first[:0:firstPlan], first[firstPlan:firstPlan]
	}
	if len(q.buf) == 0 {
		var room [queueHead]byte
		q.buf = append(q.buf, room[:]...)
	}
}

func (q *Queue) add(info uint8, args int) {
	q.begin()
	q.plan = binary.AppendUvarint(append(q.plan, info), uint64(args))
	q.args += args
}

// Request is the transaction as one request. It is valid until the queue changes.
func (q *Queue) Request() []byte {
	q.begin()
	w := resp.Writer{B: q.buf[:0:queueHead]}
	w.Array(q.Args())
	w.BulkString(innerNames[q.kind()])
	start := queueHead - len(w.B)
	copy(q.buf[start:], w.B)
	q.grow(len(q.plan) + queueHead)
	w.B = q.buf
	plan := q.plan
	if q.trailer != 0 {
		plan = append(plan, q.trailer, 0)
	}
	w.Bulk(plan)
	q.buf = w.B[:len(q.buf)] // the plan is written anew if the request is asked for again
	return w.B[start:]
}

func (q *Queue) kind() innerKind {
	switch {
	case q.own:
		return execOwn
	case q.wide:
		return execAll
	case !q.Writes():
		return execReads
	case q.flags&DenyOOM == 0:
		return execWrites
	}
	return execFills
}

// maxKeptQueue is the size in bytes up to which a queue keeps its memory for the next transaction.
const maxKeptQueue = 4 << 10

// Reset empties the queue.
func (q *Queue) Reset() {
	buf, plan := q.buf[:0], q.plan[:0]
	if cap(buf)+cap(plan) > maxKeptQueue {
		buf, plan = nil, nil
	}
	*q = Queue{buf: buf, plan: plan}
}
