package executor

import (
	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/ledger"
)

// replyCopies implements command.Env.ReplyCopies.
func (e *Executor) replyCopies() int {
	const relayed = 3 // as it was written, as it waits for other parts, and as it is sent
	if e.Ctx.Conn != nil || e.running == nil {
		return 1
	}
	by := e.requester.ID
	_, zeroCopy := by.Sink.(request.ZeroCopySink)
	direct := zeroCopy && by.Sink.Requester(by.Tag).Sink == by.Sink // not a part
	if !direct {
		return relayed
	}
	return 1
}

// handOver delivers a reply, now or (if held) when the barrier opens. The caller must not use its buffer again, because
// a long reply is freed as soon as it has been sent or copied.
func (e *Executor) handOver(sink request.ReplySink, tag uint32, reply []byte, held bool) {
	zeroCopy, direct := sink.(request.ZeroCopySink)
	long := direct && len(reply) >= bus.LongFrame
	switch {
	case long && held:
		e.HoldLongReply(sink, tag, reply)
		return
	case long:
		zeroCopy.CompleteZeroCopy(tag, discardAfterUse(reply))
		return
	case held:
		e.HoldReply(sink, tag, reply)
	default:
		sink.Complete(tag, reply)
	}
	longcopy.Discard(reply)
}

// HoldLongReply is HoldReply without a copy. The caller must not use the reply's buffer again.
func (e *Executor) HoldLongReply(sink request.ReplySink, tag uint32, reply []byte) {
	b := e.barrierFor(sink, tag, len(reply))
	b.replies = append(b.replies, heldReply{sink: sink, tag: tag, zeroCopy: discardAfterUse(reply)})
	b.charged += len(reply)
	e.req.Memory.Add(ledger.Forwarding, len(reply))
}

func discardAfterUse(reply []byte) *longcopy.Borrowed {
	return &longcopy.Borrowed{Parts: [][]byte{reply}, Release: func() { longcopy.Discard(reply) }}
}
