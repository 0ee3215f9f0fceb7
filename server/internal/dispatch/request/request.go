// Package request defines what the stages of the request path pass to each other. It neither routes nor runs commands.
//
// A request flows from package session (parsing, reply order) through router (which node?) to executor (run it here) or
// proxy (forward it). A request that cannot be served yet is held by the router, or parked in its session, and retried.
// Nothing here is safe for concurrent use: a request stays on one event loop.
//
// The reply goes to a [ReplySink], which need not be the requester. For example, the parts of a split MGET reply to a
// sink that merges them, while the requester is the client's session. Each sink knows its requester, so requests need
// not carry it.
package request

import (
	"cmp"
	"time"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/settings"
	"github.com/ringcache/ringcache/server/resp"
)

// ReplySink receives asynchronous replies. The sink identifies each request by a tag of its choice, such as a position
// in a session's pipeline or a frame ID on a peer connection.
type ReplySink interface {
	// Complete delivers the reply, which is valid only during the call.
	Complete(tag uint32, reply []byte)
	// Gone reports whether the reply is no longer wanted, so that the request need not be retried.
	Gone() bool
	// Requester returns the original request that tag belongs to.
	Requester(tag uint32) ID
}

// SharesID reports whether sink merges the replies of sub-requests that all carry one write ID. Such a sink releases
// the ID itself, after the last reply.
func SharesID(sink ReplySink) bool {
	joiner, ok := sink.(interface{ SharesID() bool })
	return ok && joiner.SharesID()
}

// Rechecker is a ReplySink whose requests are commands of a local client, as the client sent them.
type Rechecker interface {
	// Recheck returns the error for a request that was admitted earlier if its user has since lost a right that it
	// needs, and otherwise "".
	Recheck(caller command.Caller, raw []byte) string
}

// ZeroCopySink is a ReplySink that can send a large reply from borrowed memory.
type ZeroCopySink interface {
	ReplySink
	// CompleteZeroCopy is like Complete, and the sink releases reply when it is done with it.
	CompleteZeroCopy(tag uint32, reply *longcopy.Borrowed)
}

// CompleteZeroCopy delivers a reply in borrowed memory, and copies it only if sink is not a ZeroCopySink.
func CompleteZeroCopy(sink ReplySink, tag uint32, reply *longcopy.Borrowed) {
	if b, ok := sink.(ZeroCopySink); ok {
		b.CompleteZeroCopy(tag, reply)
		return
	}
	sink.Complete(tag, reply.AppendTo(nil))
}

// CompleteImmutable delivers a reply whose bytes never change, so that a long one need not be copied.
func CompleteImmutable(sink ReplySink, tag uint32, reply []byte) {
	if b, ok := sink.(ZeroCopySink); ok && len(reply) >= bus.LongFrame {
		b.CompleteZeroCopy(tag, &longcopy.Borrowed{Parts: [][]byte{reply}, Release: func() {}})
		return
	}
	sink.Complete(tag, reply)
}

// WakeupSink is a ReplySink for passive waiters.
type WakeupSink interface {
	ReplySink
	// Wakeup is called when the passive waiter registers, and again whenever its key has data for it.
	Wakeup(tag uint32, hasData bool)
}

// ID identifies an unanswered request.
type ID struct {
	Sink ReplySink
	Tag  uint32
}

// Fail completes a request with an error.
func Fail(sink ReplySink, tag uint32, text string) { sink.Complete(tag, ErrorReply(text)) }

// ErrorReply encodes an error as RESP.
func ErrorReply(text string) []byte {
	w := resp.Writer{Proto: 2}
	w.Error(text)
	return w.B
}

// MaxHops is how often a request may be forwarded freely: by the client's node, and once more if it was misrouted. Each
// further hop needs a newer cluster map than the previous one.
const MaxHops = 2

// Request is a command being dispatched. Args and Raw alias the buffer that the command was read from.
type Request struct {
	command.Caller

	Row   *command.Row
	Args  [][]byte
	Raw   []byte
	Hops  uint8
	Part  bool          // this is one node's share of a cluster-wide command, such as KEYS
	Cover *ring.SlotSet // cluster-wide commands only: the slots to run on, or to retry
	Epoch uint64        // the forwarding node's cluster map epoch; 0 for a local client
	Sink  ReplySink
	Tag   uint32
	Slots []uint16 // the keys' slots, valid until the next dispatch; the reply waits for their replicas

	ID      command.RequestID // deduplication ID of a forwarded write
	OwnsRaw bool              // Raw is private and immutable, so it need not be copied
	Sent    bool              // handed to another component, which will release ID
	Serial  bool              // the client's next command could overtake this one, so it must wait

	Exclusive bool // later requests for its slots wait for its reply, even across a retry
	Resumed   bool // the executor had accepted it, so the requests that are held for its slots came later
	Contended bool // a job has been wasted on it, so it starts no other

	Restarts uint8 // how often a long MGET has been routed anew

	HeldAt   time.Duration // monotonic: when it was first held or parked; 0 = not held
	Deadline time.Duration // monotonic: when holding it times out; 0 = never held

	Staged StagedValue // the value for which Raw and Args have an empty argument, or nil
}

// StagedValue is the large value of a single-key write, which was streamed into keyspace memory. It stays there while
// the write is held. The router ends it with Assemble or Discard.
type StagedValue interface {
	// Received returns the size of the value in bytes.
	Received() int
	// RunInPlace runs r on this node, without copying the value.
	RunInPlace(r *Request) Verdict
	// Assemble moves the value into an encoded request.
	Assemble(args [][]byte) (raw []byte)
	// Discard frees the value, unless a key has taken it over.
	Discard()
}

// Size returns the bytes of the request, including a staged value.
func (r *Request) Size() int {
	if r.Staged != nil {
		return len(r.Raw) + r.Staged.Received()
	}
	return len(r.Raw)
}

// DiscardStaged discards the staged value, if there is one.
func (r *Request) DiscardStaged() {
	if r.Staged != nil {
		r.Staged.Discard()
		r.Staged = nil
	}
}

// CallerOf decodes the caller of a forwarded request, except for its user, which is in the payload.
func CallerOf(h *bus.Header) command.Caller {
	c := command.Caller{DB: int(h.DB &^ bus.DBImporter), Proto: 2}
	c.Importer = h.DB&bus.DBImporter != 0
	c.NoTouch = h.Flags&bus.FlagNoTouch != 0
	c.Atomic = h.Flags&bus.FlagAtomic != 0
	c.ExtendedInfo = h.Flags&bus.FlagExtendedInfo != 0
	if h.Flags&bus.FlagProto3 != 0 {
		c.Proto = 3
	}
	return c
}

// FrameFlags encodes the caller, except for its user and what Header.DB holds, for the header that forwards r.
func (r *Request) FrameFlags() (flags uint8) {
	if r.Proto == 3 {
		flags |= bus.FlagProto3
	}
	if r.Atomic {
		flags |= bus.FlagAtomic
	}
	if r.ExtendedInfo {
		flags |= bus.FlagExtendedInfo
	}
	if r.NoTouch {
		flags |= bus.FlagNoTouch
	}
	return flags
}

// Verdict is the result of dispatching a request.
type Verdict uint8

// The verdicts.
const (
	Finished         Verdict = iota // the sink has the reply, or will get it
	MustHold                        // retry when the cluster map, a link or the lease has changed
	NeedsTransaction                // a script that cannot run on the event loop; it had no effect
	LinkFull                        // too much is in flight; retry when there is capacity
	MustDrain                       // retry when the client's earlier requests are answered
)

// MaxFrame returns the size limit of a request or reply between nodes, in bytes. The sender must enforce it, because
// the receiver would close the link and disrupt all other requests on it.
func MaxFrame(s *settings.Set) int { return cmp.Or(s.MaxFrame, bus.MaxPayload) }

// InFlightTimeout returns how long a request that may have run waits during an outage, before its outcome is reported
// as unknown. It exceeds --hold, so that a definite error from another node arrives first, and so that a failover can
// finish even with --hold 0.
func InFlightTimeout(hold, nodeTimeout time.Duration) time.Duration { return hold + nodeTimeout }

// Error replies for requests that fail between nodes. Released nodes recognize the three ErrLost replies by their exact
// texts, and the Go client recognizes ErrQueueFull by its first words, so these must not change.
const (
	ErrTooLarge      = "ERR the request is too large to be forwarded to the primary of its keys"
	ErrReplyTooLarge = "ERR the reply is too large to be forwarded"
	ErrQueueFull     = "TRYAGAIN Too many requests are queued at the primary of these keys"
	ErrLostWrite     = "ERR the node that owns this key failed before it answered: the write may or may not have been done"
	ErrLostReply     = "ERR the write has been done, but its reply was too long to be kept"
	ErrLostRead      = "ERR the node that owns this key failed before it answered, and a later write of the same client may have been done"
)

// ErrNoMemoryOnPrimary answers a large forwarded request that cannot fit, and ErrNoMemoryYet one that may fit later.
// The sender recognizes the latter by its text.
const (
	ErrNoMemoryOnPrimary = "OOM the request does not fit into the free memory of its key's primary"
	ErrNoMemoryYet       = ErrNoMemoryOnPrimary + " at the moment"
)

// ErrNoMemoryForReply answers a read whose reply does not fit in addition to this node's keys.
const ErrNoMemoryForReply = command.ErrNoMemoryForReply

// SeesKeys reports whether a command's reply may depend on the keyspace. Only such replies wait for replicas, so that a
// partitioned node can still report its status.
func SeesKeys(row *command.Row) bool { return row.Route != command.Local || row.SlotArg != nil }

// MayHaveFollowers reports whether the same client's later commands may be held on this node with no session to keep
// their order. That is so if r was forwarded here or has been held itself.
func (r *Request) MayHaveFollowers() bool { return r.Hops > 0 || r.Deadline != 0 }
