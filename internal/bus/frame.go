package bus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/internal/slots"
)

// HeaderSize is the encoded size of a Header in bytes.
const HeaderSize = 24

// MaxPayload bounds the payload of one frame in bytes: the largest request a session accepts (its query buffer, 1 GiB)
// and the largest reply to it.
const MaxPayload = 1 << 30

// FrameType says what a frame of a proxy link carries.
type FrameType uint8

// The frame types of a proxy link.
const (
	FrameRequest     FrameType = 1 // one RESP request, as the client sent it
	FrameReply       FrameType = 2 // the RESP reply to the request with the same id
	FrameCancel      FrameType = 3 // unblocks the request with the same ID; has no payload and no reply of its own
	FrameChunk       FrameType = 4 // a chunk of the long frame with the same ID; see chunks.go
	FrameClientQuery FrameType = 5 // asks which client sent the request with the same ID; Epoch holds a query number
	FrameClient      FrameType = 6 // answers the FrameClientQuery with the same query number
	// FrameUserRequest is a FrameRequest that names its user, after the write ID; see [AppendUser]. It requires
	// feature.Users.
	FrameUserRequest FrameType = 7
)

// IsRequest reports whether the frame carries a request.
func (t FrameType) IsRequest() bool { return t == FrameRequest || t == FrameUserRequest }

const userLengthSize = 4

// UserSize returns the number of bytes that [AppendUser] appends.
func UserSize(name string) int { return userLengthSize + len(name) }

// AppendUser appends the user of a FrameUserRequest: the length of the name, and the name.
func AppendUser(dst []byte, name string) []byte {
	return append(binary.LittleEndian.AppendUint32(dst, uint32(len(name))), name...)
}

// CutUser splits what [AppendUser] has appended off p. ok is false if p is too short.
func CutUser(p []byte) (name, rest []byte, ok bool) {
	if len(p) < userLengthSize {
		return nil, nil, false
	}
	n, p := binary.LittleEndian.Uint32(p), p[userLengthSize:]
	if uint64(n) > uint64(len(p)) {
		return nil, nil, false
	}
	return p[:n], p[n:], true
}

// Frame flags. The meaning of a bit depends on the frame type.
const (
	FlagProto3 uint8 = 1 << 0 // request: reply in RESP3
	FlagPart   uint8 = 1 << 1 // request: run only the receiver's part of a cluster-wide command
	// FlagMoved marks the reply to a blocked command whose slot has moved. The command had no effect. The payload is
	// the request to send to the new primary, with its remaining timeout.
	FlagMoved    uint8 = 1 << 2
	FlagTimedOut uint8 = 1 << 3 // cancel: reply as on a timeout, instead of with an error
	FlagWriteID  uint8 = 1 << 4 // request: a write ID precedes the payload
	FlagRetry    uint8 = 1 << 5 // with FlagWriteID: the write may have run already, here or on a former primary
	FlagSlots    uint8 = 1 << 6 // with FlagPart: a 2048-byte slot bitmap precedes the payload
	FlagNoTouch  uint8 = 1 << 7 // request: the client has set CLIENT NO-TOUCH; older nodes ignore it
	FlagAtomic   uint8 = 1 << 2 // request: do not split a command such as MSET; requires feature.AtomicMultiKey

	FlagExtendedInfo uint8 = 1 << 3 // request: the client takes all fields of XINFO STREAM; older nodes ignore it

	// FlagWakeup marks an interim reply to a passive waiter, which stays blocked. The one-byte payload says whether its
	// key is ready.
	FlagWakeup uint8 = 1 << 3
	// FlagResolved marks an interim reply: an XREAD has blocked. The payload is the request with each "$" resolved to
	// an ID, for use in retries. It requires feature.ResolvedStreamIDs.
	FlagResolved uint8 = 1 << 4
	// FlagTryOnce marks a cancel that lets the request read its key once, if it has not yet. Older nodes ignore it.
	FlagTryOnce uint8 = 1 << 2

	FlagRearm uint8 = 1 << 0 // cancel: end only the wake-up; the passive waiter stays blocked
	FlagGone  uint8 = 1 << 1 // cancel: the client disconnected, so count no error; older nodes ignore it
)

// DBImporter is a flag in a request's Header.DB, because Header.Flags is full: the client has set CLIENT IMPORT-SOURCE.
// It requires feature.ImportLeases.
const DBImporter uint8 = 1 << 7

// ErrFrame is wrapped by all errors about malformed frames.
var ErrFrame = errors.New("malformed bus frame")

// Header precedes every frame of a proxy link. Its encoding is little endian:
//
//	0       4       8     9      10   11    12    14   16
//	| bytes | id    | type| flags| db | hops| slot|conn| epoch (8) |
type Header struct {
	Bytes uint32 // length of the payload
	ID    uint32 // pairs a reply with its request; chosen by the requester, unique among those in flight on the link
	Type  FrameType
	Flags uint8
	DB    uint8
	Hops  uint8  // how often the request has been forwarded between nodes
	Slot  uint16 // slot of the request's first key
	Conn  uint16 // with FlagWriteID: sequence number of the requester's connection, modulo 2^16
	Epoch uint64 // epoch of the map that the requester routed by
}

// AppendHeader appends the header's HeaderSize bytes to dst.
func AppendHeader(dst []byte, h Header) []byte { return h.Append(dst) }

// Append is AppendHeader for hot paths; see [Header.Parse].
func (h *Header) Append(dst []byte) []byte {
	dst = slices.Grow(dst, HeaderSize)[:len(dst)+HeaderSize]
	b := (*[HeaderSize]byte)(dst[len(dst)-HeaderSize:])
	binary.LittleEndian.PutUint32(b[0:], h.Bytes)
	binary.LittleEndian.PutUint32(b[4:], h.ID)
	b[8], b[9], b[10], b[11] = byte(h.Type), h.Flags, h.DB, h.Hops
	binary.LittleEndian.PutUint16(b[12:], h.Slot)
	binary.LittleEndian.PutUint16(b[14:], h.Conn)
	binary.LittleEndian.PutUint64(b[16:], h.Epoch)
	return dst
}

// AppendReplyHeader appends the header of a FrameReply with a payload of size bytes.
func AppendReplyHeader(dst []byte, id uint32, flags uint8, size int) []byte {
	dst = binary.LittleEndian.AppendUint64(dst, uint64(uint32(size))|uint64(id)<<32)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(FrameReply)|uint64(flags)<<8)
	return binary.LittleEndian.AppendUint64(dst, 0)
}

// ParseHeader decodes the header at the start of p. ok is false if p is too short. Errors wrap ErrFrame.
func ParseHeader(p []byte) (h Header, ok bool, err error) {
	if ok, err = h.Parse(p); !ok {
		h = Header{}
	}
	return h, ok, err
}

// Parse is ParseHeader for hot paths, where copying a header that was just written would stall the CPU.
// h is valid only if ok is true.
func (h *Header) Parse(p []byte) (ok bool, err error) {
	if len(p) < HeaderSize {
		return false, nil
	}
	h.Bytes = binary.LittleEndian.Uint32(p[0:])
	h.ID = binary.LittleEndian.Uint32(p[4:])
	h.Type = FrameType(p[8])
	h.Flags = p[9]
	h.DB = p[10]
	h.Hops = p[11]
	h.Slot = binary.LittleEndian.Uint16(p[12:])
	h.Conn = binary.LittleEndian.Uint16(p[14:])
	h.Epoch = binary.LittleEndian.Uint64(p[16:])
	switch {
	case h.Type < FrameRequest || h.Type > FrameUserRequest:
		return false, fmt.Errorf("%w: type %d", ErrFrame, h.Type)
	case h.Bytes > MaxPayload:
		return false, fmt.Errorf("%w: %d bytes of payload, at most %d", ErrFrame, h.Bytes, MaxPayload)
	case h.Type == FrameChunk && (h.Bytes == 0 || h.Bytes > ChunkSize):
		return false, fmt.Errorf("%w: a chunk of %d bytes", ErrFrame, h.Bytes)
	case h.Type == FrameCancel && h.Bytes > 0:
		return false, fmt.Errorf("%w: cancel frame with %d bytes of payload", ErrFrame, h.Bytes)
	case h.Type == FrameClientQuery && h.Bytes > 0, h.Type == FrameClient && h.Bytes > 2*maxClientPart+1:
		return false, fmt.Errorf("%w: client frame with %d bytes of payload", ErrFrame, h.Bytes)
	case h.Slot >= slots.Count || h.DB&^DBImporter >= 16:
		return false, fmt.Errorf("%w: slot %d, database %d", ErrFrame, h.Slot, h.DB)
	}
	return true, nil
}
