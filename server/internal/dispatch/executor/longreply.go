package executor

import (
	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
)

// replyCopies implements command.Env.ReplyCopies.
func (e *Executor) replyCopies() int {
	const (
		relayed  = 3 // as it was written, as it waits at a barrier or for other parts, and as it is sent
		recorded = 4 // also for deduplication
	)
	c := &e.Ctx
	if c.Conn != nil || e.running == nil {
		return 1
	}
	if c.Request.Origin != 0 {
		return recorded
	}
	by := e.requester.ID
	_, zeroCopy := by.Sink.(request.ZeroCopySink)
	direct := zeroCopy && by.Sink.Requester(by.Tag).Sink == by.Sink // not a part
	mayBeHeld := e.running.Has(command.Write) && e.replicatesSynchronously() || e.maySeeUnacked()
	if !direct || mayBeHeld {
		return relayed
	}
	return 1
}

// handOver delivers a reply, now or (if held) when the barrier opens. The caller must not use its buffer again, because
// a long reply is freed as soon as it has been sent or copied.
func (e *Executor) handOver(sink request.ReplySink, tag uint32, reply []byte, held bool) {
	zeroCopy, direct := sink.(request.ZeroCopySink)
	switch {
	case held:
		e.HoldReply(sink, tag, reply)
	case direct && len(reply) >= bus.LongFrame:
		zeroCopy.CompleteZeroCopy(tag, &longcopy.Borrowed{Parts: [][]byte{reply}, Release: func() { longcopy.Discard(reply) }})
		return
	default:
		sink.Complete(tag, reply)
	}
	longcopy.Discard(reply)
}
