package replication

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// Wire format. Each frame has an eight-byte, little-endian header, in which bytes is the payload length:
//
//	0       4      5      6      8
//	| bytes | type | info | slot | payload ...
//
// The replica sends Welcome, Ack, Synced, Pressure, Map and Diverged. The primary's frames count in the stream offset,
// except Hello and Start. Numbers take eight bytes unless noted.
//
//	Hello      info = version; incarnation, stream ID, first buffered offset, end offset, connection number
//	Start      stream ID, offset of the next byte
//	Attach     map epoch, term, the primary's position (term, seq)
//	Detach     -
//	SyncBegin  approximate number of keys in database 0
//	SyncEnd    position (term, seq)
//	Term       the slot's new term
//	Record     write ID (origin, number, low), reply; for a write without effects, or in a full sync
//	Effect     info = database and flags; [write ID, reply length, reply;] argument count, then each argument's
//	           length and bytes. Counts and lengths are varints. A pre-sent value's ID may replace the last bytes.
//	Images     info = database and flags; key images of a full sync (images.go)
//	Txn        descriptor (txn.AppendTxn) for the Prepare and Outcome frames up to the next Txn
//	Prepare    the transaction's Effect frames for the slot; or info = flag, and their pre-sent ID and size
//	Outcome    info = txn.EntryKind and flag; transaction ID (origin, number)
//	Reset      term in which the slot last restarted empty
//	PreSent    info = flag; ID and size of a pre-sent value, and its next chunk (presend.go)
//	PreSentEnd ID of a pre-sent value that no further effect uses
//	Ping       last acknowledged offset that the primary has received
//	Sync       asks the replica to sync its journal
//	Hints      info = access mode and flag; the primary's clock, and the access metadata of keys (hints.go)
//	Welcome    info = version; incarnation, last stream ID (0 = none), its offset
//	Ack        applied offset; info = 1 marks a request for pings, and 2 says that a Synced frame will follow
//	Synced     offset up to which the replica's journal has what needs the disk
//	Pressure   info = Backpressure
//	Map        the replica's map epoch
//	Diverged   offset from which the replica no longer applies the slot's effects

// Frame limits, in bytes unless noted.
const (
	headerSize = 8

	// MaxArgs limits an effect's argument count: that of the longest request, plus what rewriting may add.
	MaxArgs = 1<<20 + 1<<10
	// MaxReply limits the reply in a dedup record. For a longer reply, the record only says that the write ran.
	MaxReply = 1 << 20
	// MaxEffect bounds the payload of one effect: the largest request or value, with a reply.
	MaxEffect = bus.MaxPayload + 2*MaxReply
	// MaxGroup limits an atomic group of effects (see Chain), including headers.
	MaxGroup = MaxEffect + 64<<20

	// maxControl is the size of the largest fixed-size frame, including its header.
	maxControl = headerSize + 40
)

// version is the wire format's version. Both ends must have the same.
const version = 4

type frameType uint8

const (
	frameHello frameType = 1 + iota
	frameStart
	frameAttach
	frameDetach
	frameSyncBegin
	frameSyncEnd
	frameTerm
	frameRecord
	frameEffect
	frameImages
	framePing
	frameWelcome
	frameAck
	frameDiverged
	frameMap
	frameTxn
	framePrepare
	frameOutcome
	frameReset
	framePreSent
	framePreSentEnd
	frameSync
	frameSynced
	framePressure
	frameHints
)

// frames lists each type's name, payload limits and direction.
var frames = [...]struct {
	name      string
	min       uint32
	max       uint32
	byReplica bool
}{
	frameHello:      {name: "hello", min: 40, max: 40},
	frameStart:      {name: "start", min: 16, max: 16},
	frameAttach:     {name: "attach", min: 32, max: 32},
	frameDetach:     {name: "detach"},
	frameSyncBegin:  {name: "sync start", min: 8, max: 8},
	frameSyncEnd:    {name: "sync end", min: 16, max: 16},
	frameTerm:       {name: "term", min: 8, max: 8},
	frameRecord:     {name: "record", min: writeid.Size, max: writeid.Size + MaxReply},
	frameEffect:     {name: "effect", min: 1, max: MaxEffect},
	frameImages:     {name: "key images", min: 1, max: maxImages + MaxImage},
	frameTxn:        {name: "transaction descriptor", min: minTxn, max: maxTxn},
	framePrepare:    {name: "prepare record", max: MaxGroup},
	frameOutcome:    {name: "outcome of a transaction", min: 16, max: 16},
	frameReset:      {name: "slot reset", min: 8, max: 8},
	framePing:       {name: "ping", min: 8, max: 8},
	frameWelcome:    {name: "welcome", min: 24, max: 24, byReplica: true},
	frameAck:        {name: "acknowledgement", min: 8, max: 8, byReplica: true},
	frameDiverged:   {name: "diverged", min: 8, max: 8, byReplica: true},
	frameMap:        {name: "map", min: 8, max: 8, byReplica: true},
	framePreSent:    {name: "chunk of a pre-sent value", min: preSendHeader + 1, max: preSendHeader + preSendChunk},
	framePreSentEnd: {name: "end of a pre-sent value", min: 8, max: 8},
	frameSync:       {name: "request to sync"},
	frameSynced:     {name: "synced offset", min: 8, max: 8, byReplica: true},
	framePressure:   {name: "backpressure", byReplica: true},
	frameHints:      {name: "access hints", min: 8, max: 8 + maxHints*hintSize},
}

func (t frameType) String() string {
	if int(t) < len(frames) && t > 0 {
		return frames[t].name
	}
	return fmt.Sprintf("type %d", uint8(t))
}

// Stream errors. After any of them, the connection must be closed.
var (
	ErrFrame    = errors.New("malformed replication frame")
	ErrOrder    = errors.New("replication frame out of order")
	ErrVersion  = errors.New("the peer uses a different replication protocol version")
	ErrReplaced = errors.New("a newer connection from the peer replaced this replication stream")
	ErrOverflow = errors.New("the replica is too far behind")
	ErrSilent   = errors.New("the replica is not responding")
)

type header struct {
	bytes uint32
	typ   frameType
	info  uint8
	slot  uint16
}

// parseFrame decodes the frame at the start of p. ok is false if it is incomplete.
func parseFrame(p []byte, byReplica bool) (h header, body, rest []byte, ok bool, err error) {
	if len(p) < headerSize {
		return header{}, nil, p, false, nil
	}
	h = header{binary.LittleEndian.Uint32(p), frameType(p[4]), p[5], binary.LittleEndian.Uint16(p[6:])}
	if h.typ == 0 || int(h.typ) >= len(frames) || frames[h.typ].byReplica != byReplica {
		return header{}, nil, nil, false, fmt.Errorf("%w: type %d", ErrFrame, uint8(h.typ))
	}
	if f := &frames[h.typ]; h.bytes < f.min || h.bytes > f.max {
		return header{}, nil, nil, false, fmt.Errorf("%w: %s of %d bytes", ErrFrame, f.name, h.bytes)
	}
	if h.slot >= ring.Slots {
		return header{}, nil, nil, false, fmt.Errorf("%w: %s of slot %d", ErrFrame, h.typ, h.slot)
	}
	p = p[headerSize:]
	if uint64(len(p)) < uint64(h.bytes) {
		return h, nil, nil, false, nil
	}
	return h, p[:h.bytes:h.bytes], p[h.bytes:], true, nil
}

// FrameSize returns the size of the first frame in rest, including its header, or 0 if the header is incomplete.
func FrameSize(rest []byte) int {
	if len(rest) < headerSize {
		return 0
	}
	return headerSize + int(binary.LittleEndian.Uint32(rest))
}

func appendHeader(dst []byte, bytes uint32, t frameType, info uint8, slot uint16) []byte {
	return binary.LittleEndian.AppendUint64(dst, uint64(bytes)|uint64(t)<<32|uint64(info)<<40|uint64(slot)<<48)
}

// appendFrame appends a frame that consists of numbers.
func appendFrame(dst []byte, t frameType, info uint8, slot uint16, numbers ...uint64) []byte {
	dst = appendHeader(dst, uint32(8*len(numbers)), t, info, slot)
	for _, n := range numbers {
		dst = binary.LittleEndian.AppendUint64(dst, n)
	}
	return dst
}

// number returns the i-th uint64 of a payload.
func number(body []byte, i int) uint64 { return binary.LittleEndian.Uint64(body[8*i:]) }

// positionAt decodes the position that starts at the i-th uint64 of a payload.
func positionAt(body []byte, i int) (Position, error) {
	p := Position{number(body, i), number(body, i+1)}
	if p.Partial() {
		return p, fmt.Errorf("%w: partial position", ErrFrame)
	}
	return p, nil
}
