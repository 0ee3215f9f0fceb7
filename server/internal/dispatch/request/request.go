// Package request has what the rooms of a node hand to each other: a request, who takes the reply to it, and who has asked.
//
// The two are not the same. A client's MGET goes to several nodes in parts: a gather takes the replies to these, while the client's session has asked. Each
// [Taker] knows for whom it takes a reply, so nobody has to keep that with the requests under way.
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

// ReplySink takes the reply to a request that was not answered at once. tag is what it chose when it asked: a place in a session, a part of a gather, an
// id on an inbound link.
type ReplySink interface {
	// Complete gives the reply, which is valid during the call only.
	Complete(tag uint32, reply []byte)
	// Gone reports that nobody waits for the reply any more; the request need not be repeated.
	Gone() bool
	// By answers who asked for what the reply is, or is a part of.
	By(tag uint32) ID
}

// SharesID reports whether a sink joins the replies of parts that all carry one write ID. Such a sink finishes the
// whole request itself, after the last part.
func SharesID(to ReplySink) bool {
	joiner, ok := to.(interface{ SharesID() bool })
	return ok && joiner.SharesID()
}

// Keeper is a Taker that need not copy a reply which is nobody else's.
type Keeper interface {
	ReplySink
	// Keep is Complete with a reply that is the taker's from now on.
	Keep(tag uint32, reply []byte)
}

// Borrower is a Taker that need not copy a long reply which is lent to it.
type Borrower interface {
	ReplySink
	// Borrow is Complete with a reply whose loan the taker ends.
	Borrow(tag uint32, reply *longcopy.Loan)
}

// Lend completes a request with a reply that is a loan.
func Lend(to ReplySink, tag uint32, reply *longcopy.Loan) {
	if b, ok := to.(Borrower); ok {
		b.Borrow(tag, reply)
		return
	}
	to.Complete(tag, reply.AppendTo(nil))
}

// Chooser is a Taker that has lookouts.
type Chooser interface {
	ReplySink
	// Offered says whether the key of the lookout of that tag has something for it. It is told when the lookout begins, and later whenever there is something.
	Offered(tag uint32, something bool)
}

// ID names a request whose reply is owed: who gets it, and by which tag.
type ID struct {
	To  ReplySink
	Tag uint32
}

// Fail completes a request with an error.
func Fail(to ReplySink, tag uint32, text string) { to.Complete(tag, ErrorReply(text)) }

// ErrorReply encodes an error as RESP.
func ErrorReply(text string) []byte {
	w := resp.Writer{Proto: 2}
	w.Error(text)
	return w.B
}

// MaxHops is how often a request is forwarded between nodes by any map: once by the node that received it, once more by a node that it
// wrongly came to. After that only by a newer map than that by which it came.
const MaxHops = 2

// Request is one command on its way, apart from the fast path. Args and Raw alias the buffer the command was read from.
type Request struct {
	command.Caller

	Row    *command.Row
	Args   [][]byte
	Raw    []byte
	Hops   uint8
	InVain uint8         // how often its work beside the loop has been thrown away, because the request had to be held
	Part   bool          // run one node's own part of a cluster-wide command
	Cover  *ring.SlotSet // what a part is for, or what is left of a cluster-wide command that has begun
	Epoch  uint64        // the requester's map, 0 for a client's own request
	To     ReplySink
	Tag    uint32
	Slots  []uint16 // of its keys, once it is dispatched: whose replicas the reply waits for

	ID    command.RequestID // of a write that has been sent to a peer, or has come from one
	Kept  bool              // Raw is nobody else's, and nobody changes it: it need not be copied
	Sent  bool              // it is on its way, or others in its place: its id is settled there
	Alone bool              // what the same client asks next must wait for the reply, or it might be done before

	Leads     bool // it comes from its session now, which may make a convoy of it
	KeepsTurn bool // later requests for its slots are held here until it is answered; if it is held itself, it comes before them

	HeldAt   time.Duration // monotonic: since when it has been held, in its session or by the router; 0 = it is not
	Deadline time.Duration // monotonic: until when it is held, set once it has been; 0 = it never was
}

// CallerOf decodes the caller of a forwarded request.
func CallerOf(h *bus.Header) command.Caller {
	c := command.Caller{DB: int(h.DB), Proto: 2, NoTouch: h.Flags&bus.FlagNoTouch != 0}
	if h.Flags&bus.FlagProto3 != 0 {
		c.Proto = 3
	}
	return c
}

// Header starts the frame header that forwards r: it encodes the caller and counts the hop.
func (r *Request) Header() bus.Header {
	h := bus.Header{Type: bus.FrameRequest, DB: uint8(r.DB), Hops: r.Hops + 1}
	if r.Proto == 3 {
		h.Flags |= bus.FlagProto3
	}
	if r.NoTouch {
		h.Flags |= bus.FlagNoTouch
	}
	return h
}

// Verdict is what became of a request.
type Verdict uint8

// What may become of a request.
const (
	Finished     Verdict = iota // answered, or will be through its taker
	MustHold                    // cannot be served now: try again when the map, a link or the lease has changed
	MustRunApart                // a script that cannot run on the event loop: it has done nothing
	LinkFull                    // too much is in flight: try again when a link has drained
	MustDrain                   // what the same client has asked before must be answered first
)

// MaxFrame bounds a request or a reply between nodes, in bytes. A longer one is an error of its sender alone: the peer that got it
// would take the link for broken, with everybody's requests on it.
func MaxFrame(s *settings.Set) int { return cmp.Or(s.MaxFrame, bus.MaxPayload) }

// What a client, or a peer, is told of a request that fails on its way.
const (
	ErrTooLarge      = "ERR the request is too large to be forwarded to the node that owns its keys"
	ErrReplyTooLarge = "ERR the reply is too large to be forwarded"
	ErrQueueFull     = "TRYAGAIN Too many requests are queued at the node that owns these keys"
	ErrLostWrite     = "ERR the node that owns this key failed before it answered: the write may or may not have been done"
	ErrLostReply     = "ERR the write has been done, but its reply was too long to be kept"
	ErrLostRead      = "ERR the node that owns this key failed before it answered, and a later write of the same client may have been done"
)

// SeesKeys reports whether a command's reply may tell of keys: such replies wait for replicas, and others never do. A node that has lost
// its peers must still say so.
func SeesKeys(row *command.Row) bool { return row.Route != command.Here || row.SlotArg != nil }

// MayHaveFollowers reports whether later commands of the same client may be held at this node, where no session keeps their order: the request is another node's,
// or has been held itself.
func (r *Request) MayHaveFollowers() bool { return r.Hops > 0 || r.Deadline != 0 }
