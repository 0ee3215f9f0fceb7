package transfer

import (
	"slices"
	"strings"

	"github.com/ringcache/ringcache/server/resp"
)

const (
	// A batch ends at batchKeys or batchBytes. Its replies fit into the socket's buffers, so that one goroutine can
	// write all of it before reading.
	batchKeys  = 1024
	batchBytes = 256 << 10
)

// batch is a pipeline of RESTORE commands for one database.
type batch struct {
	db       int
	out      resp.Writer
	requests []request
	bytes    int64 // of names and payloads

	// A payload of batchBytes or more ends its batch, and is not copied. The source must wait for released.
	borrowed   [][]byte
	borrowedAt int // its position in out
	released   chan struct{}
}

// request is one key of a batch.
type request struct {
	keyInfo
	offset           int64 // in the source
	nameEnd, nameLen int   // in out
	state            requestState
}

type requestState uint8

const (
	notApplied requestState = iota
	inDoubt
	acknowledged
)

func (b *batch) add(e *Entry) {
	const fixedArgs = 6
	option, value := "IDLETIME", e.Idle
	if e.Freq >= 0 {
		option, value = "FREQ", e.Freq
	}
	w := &b.out
	if value >= 0 {
		w.Array(fixedArgs + 2)
	} else {
		w.Array(fixedArgs)
	}
	w.BulkString("RESTORE")
	w.Bulk(e.Key)
	r := request{keyInfo: infoOf(e), offset: e.Offset, nameEnd: len(w.B) - len("\r\n"), nameLen: len(e.Key)}
	w.BulkInt(e.ExpireAt)
	size := e.Payload.Len()
	w.BulkHead(size)
	if size < batchBytes {
		w.B = e.Payload.AppendTo(w.B)
	} else {
		b.borrowed, b.borrowedAt, b.released = e.Payload, len(w.B), make(chan struct{})
	}
	w.B = append(w.B, "\r\n$7\r\nREPLACE\r\n$6\r\nABSTTL\r\n"...)
	if value >= 0 {
		w.BulkString(option)
		w.BulkInt(value)
	}
	b.db, b.bytes, b.requests = e.DB, b.bytes+r.Bytes, append(b.requests, r)
}

// chunks returns the bytes to send.
func (b *batch) chunks() [][]byte {
	if b.borrowed == nil {
		return [][]byte{b.out.B}
	}
	return slices.Concat([][]byte{b.out.B[:b.borrowedAt]}, b.borrowed, [][]byte{b.out.B[b.borrowedAt:]})
}

// keyError attributes an error reply to a request.
func (b *batch) keyError(r *request, reply error) error {
	reason := "the target replied: " + reply.Error()
	if strings.HasSuffix(reason, "Bad data format") {
		reason += " (the value is corrupt or inconsistent in the source; leave it out with --exclude)"
	}
	return &KeyError{newProblem(b.db, b.out.B[r.nameEnd-r.nameLen:r.nameEnd], r.offset, reason), reply}
}

// count adds the outcome of the batch to c.
func (b *batch) count(c *Counts) {
	for i := range b.requests {
		switch r := &b.requests[i]; r.state {
		case acknowledged:
			c.addKey(b.db, &r.keyInfo)
		case inDoubt:
			c.InDoubt++
		}
	}
}

// reset empties the batch, and releases a borrowed payload.
func (b *batch) reset() {
	if b.released != nil {
		close(b.released)
	}
	*b = batch{out: resp.Writer{B: b.out.B[:0]}, requests: b.requests[:0]}
}
