package bus

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/slots"
)

// HeaderSize is the length in bytes of the header in front of every frame of a proxy link.
const HeaderSize = 24

// MaxPayload bounds the payload of one frame in bytes: the largest request a session accepts (its query buffer, 1 GiB)
// and the largest reply to it.
const MaxPayload = 1 << 30

// FrameType says what a frame of a proxy link carries.
type FrameType uint8

// The frame types of a proxy link.
const (
	FrameRequest FrameType = 1 // one RESP request, as the client sent it
	FrameReply   FrameType = 2 // the RESP reply to the request with the same id
	FrameCancel  FrameType = 3 // end the waiting of the request with the same id; no payload, and no answer but the request's reply
	FramePiece   FrameType = 4 // a part of the long frame with the same id: see pieces.go
	FrameWho     FrameType = 5 // which client has sent the request with the same id? It has no payload, and its own number in place of the epoch
	FrameClient  FrameType = 6 // the answer to the FrameWho with the same number: see who.go
)

// Flags of a frame.
const (
	FlagProto3 uint8 = 1 << 0 // the client speaks RESP3: so must the reply
	FlagPart   uint8 = 1 << 1 // run the receiver's own part of a cluster-wide command
	// FlagMoved marks the reply to a request that waited for its keys until they were given to another node. Nothing was done; the
	// payload is the request to send there, with what is left of its time-out.
	FlagMoved    uint8 = 1 << 2
	FlagTimedOut uint8 = 1 << 3 // cancel: the reply is to be that at the time-out; without it, an error
	FlagNumbered uint8 = 1 << 4 // request: the id of a write stands in front of the payload
	FlagRepeat   uint8 = 1 << 5 // numbered request: it may have been run already, here or on a former primary
	FlagSlots    uint8 = 1 << 6 // part: the set of slots that it is for stands in front of the payload, 2048 bytes
	FlagNoTouch  uint8 = 1 << 7 // request: its client has set CLIENT NO-TOUCH. Nodes of older versions overlook it

	// FlagOffer marks what is no reply yet: the request is a lookout, and goes on waiting. The payload is a byte: whether its key has something for it.
	FlagOffer uint8 = 1 << 3
	// FlagResolved marks what is no reply yet: an XREAD has begun to block. The payload is the request with an id in
	// place of each "$", and replaces it should it be sent again. Nodes understand it from feature.ResolvedStreamIDs on.
	FlagResolved uint8 = 1 << 4
	// FlagLook marks a cancel that lets the request read its key once, if it has not yet. Older nodes ignore it.
	FlagLook uint8 = 1 << 2

	FlagAgain uint8 = 1 << 0 // cancel: a lookout goes on waiting, and only its offer ends
	FlagGone  uint8 = 1 << 1 // cancel: the client has gone, so the error is not counted. Nodes of older versions overlook it
)

// ErrFrame is what every malformed frame's error wraps.
var ErrFrame = errors.New("bus: malformed frame")

// Header stands in front of every frame of a proxy link. On the wire it is HeaderSize bytes, little endian:
//
//	0       4       8     9      10   11    12    14   16
//	| bytes | id    | type| flags| db | hops| slot|conn| epoch (8) |
type Header struct {
	Bytes uint32    // length of the payload
	ID    uint32    // pairs a reply with its request; chosen by the requester, unique among those in flight on the link
	Type  FrameType // what the payload is
	Flags uint8     // FlagProto3 and so on
	DB    uint8     // database of the request
	Hops  uint8     // how often the request has been forwarded between nodes
	Slot  uint16    // slot of the request's first key
	Conn  uint16    // the requester counts its connections to the receiver, modulo 2^16; of numbered requests
	Epoch uint64    // epoch of the map that the requester routed by
}

// AppendHeader appends the header's HeaderSize bytes to dst.
func AppendHeader(dst []byte, h Header) []byte {
	var b [HeaderSize]byte
	binary.LittleEndian.PutUint32(b[0:], h.Bytes)
	binary.LittleEndian.PutUint32(b[4:], h.ID)
	b[8], b[9], b[10], b[11] = byte(h.Type), h.Flags, h.DB, h.Hops
	binary.LittleEndian.PutUint16(b[12:], h.Slot)
	binary.LittleEndian.PutUint16(b[14:], h.Conn)
	binary.LittleEndian.PutUint64(b[16:], h.Epoch)
	return append(dst, b[:]...)
}

// ParseHeader reads the header at the start of p. It returns ok=false where p is shorter than a header, and an error that
// wraps ErrFrame where the bytes cannot be a header.
func ParseHeader(p []byte) (h Header, ok bool, err error) {
	if len(p) < HeaderSize {
		return Header{}, false, nil
	}
	h = Header{
		Bytes: binary.LittleEndian.Uint32(p[0:]),
		ID:    binary.LittleEndian.Uint32(p[4:]),
		Type:  FrameType(p[8]),
		Flags: p[9],
		DB:    p[10],
		Hops:  p[11],
		Slot:  binary.LittleEndian.Uint16(p[12:]),
		Conn:  binary.LittleEndian.Uint16(p[14:]),
		Epoch: binary.LittleEndian.Uint64(p[16:]),
	}
	switch {
	case h.Type < FrameRequest || h.Type > FrameClient:
		return Header{}, false, fmt.Errorf("%w: type %d", ErrFrame, h.Type)
	case h.Bytes > MaxPayload:
		return Header{}, false, fmt.Errorf("%w: %d bytes of payload, at most %d", ErrFrame, h.Bytes, MaxPayload)
	case h.Type == FramePiece && (h.Bytes == 0 || h.Bytes > PieceSize):
		return Header{}, false, fmt.Errorf("%w: a piece of %d bytes", ErrFrame, h.Bytes)
	case h.Type == FrameCancel && h.Bytes > 0:
		return Header{}, false, fmt.Errorf("%w: %d bytes of payload of a cancel", ErrFrame, h.Bytes)
	case h.Type == FrameWho && h.Bytes > 0, h.Type == FrameClient && h.Bytes > 2*maxClientPart+1:
		return Header{}, false, fmt.Errorf("%w: %d bytes of payload about a client", ErrFrame, h.Bytes)
	case h.Slot >= slots.Count || h.DB >= 16:
		return Header{}, false, fmt.Errorf("%w: slot %d, database %d", ErrFrame, h.Slot, h.DB)
	}
	return h, true, nil
}

// maxKeptFrame is the size up to which a connection between nodes keeps its buffer for partial frames.
const maxKeptFrame = 256 << 10

// maxRead is the most that one read of a connection between nodes delivers, in bytes.
const maxRead = 64 << 10

// Gather appends p, the bytes of a read, to in, the beginning of a frame that has not arrived whole. frame is the length of
// that frame with its header, or 0 if that has not arrived. A long frame gets all of its room at once, so its bytes never
// move while it arrives. Where in has frames that belong together, and frame is the end of the last one, more may follow: the
// room grows by a quarter at least.
func Gather(in, p []byte, frame int) []byte {
	if frame > maxKeptFrame && frame > cap(in) {
		room := max(frame+maxRead, cap(in)+cap(in)/4) // the last read may bring the beginning of the next frame
		in = longcopy.Append(longcopy.Room(room), in)
	}
	return append(in, p...)
}

// FrameSize returns the length of the frame at the start of p with its header, or 0 if the header is not whole or not valid.
func FrameSize(p []byte) int {
	h, ok, err := ParseHeader(p)
	if !ok || err != nil {
		return 0
	}
	return HeaderSize + int(h.Bytes)
}

// KeepRest returns the buffer that holds rest for the next read. rest is the tail of in, or of a borrowed buffer.
func KeepRest(in, rest []byte) []byte {
	if len(rest) > 0 && len(rest) == len(in) {
		return in // nothing was taken: a large frame comes in many reads, and must not be copied for each
	}
	if len(rest) == 0 {
		if cap(in) > maxKeptFrame {
			return nil
		}
		return in[:0]
	}
	if cap(in) > 4*maxKeptFrame && len(rest) < maxKeptFrame {
		in = nil
	}
	return append(in[:0], rest...)
}
