package replication

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/writeid"
)

// Bits of the info byte of Effect and Images frames.
const (
	infoDB      = 0x0f
	infoRequest = 0x10 // the effect carries a write ID and a reply
	infoMore    = 0x20 // the next effect belongs to the same atomic group
	infoDensity = 0x20 // the keys in an Images frame carry AccessDensity instead of LRU times
	infoCounts  = 0x40 // the keys in an Images frame carry LFU counters instead of LRU times
	infoSwapped = 0x40 // in an Effect frame, PayloadArg has changed places with the last argument
	infoPreSent = 0x80 // the last argument was sent ahead, and is replaced by its ID
)

// PayloadArg is the index of the payload among the arguments of RESTORE.
const PayloadArg = 3

// AppendEffect encodes the command args as an effect, once for all streams. id and reply are optional: the server
// passes neither, and adds them with TagEffect once the reply is known. A reply longer than MaxReply is omitted. An
// effect beyond MaxArgs or MaxEffect is replaced by a marker that forces a full sync of the slot.
func AppendEffect(dst []byte, slot uint16, db int, args [][]byte, id writeid.ID, reply []byte) []byte {
	start, info := len(dst), uint8(db)&infoDB
	dst = appendHeader(dst, 0, frameEffect, info, slot)
	if id.Origin != 0 {
		dst[start+5] |= infoRequest
		dst = id.Append(dst)
		if len(reply) > MaxReply {
			reply = nil
		}
		dst = binary.AppendUvarint(dst, uint64(len(reply)))
		dst = append(dst, reply...)
	}
	if size, fits := payloadSize(args, len(dst)-start-headerSize); !fits {
		args = nil
	} else if size >= zeroCopyMin {
		dst = longcopy.Grow(dst, size)
	}
	dst = binary.AppendUvarint(dst, uint64(len(args)))
	for _, arg := range args {
		if len(arg) < 0x80 {
			dst = append(dst, byte(len(arg)))
		} else {
			dst = binary.AppendUvarint(dst, uint64(len(arg)))
		}
		dst = longcopy.Append(dst, arg)
	}
	return setSize(dst, start)
}

// setSize sets the length of the frame at start, which extends to the end of dst.
func setSize(dst []byte, start int) []byte {
	binary.LittleEndian.PutUint32(dst[start:], uint32(len(dst)-start-headerSize))
	return dst
}

// AppendEffectZeroCopy is like AppendEffect, but returns args[long] as rest instead of copying it. The caller must send
// rest after out. If the effect is too large, rest is nil and nothing is appended. long must be the last index or, if
// the replicas support feature.OneRound, PayloadArg.
func AppendEffectZeroCopy(dst []byte, slot uint16, db int, args [][]byte, long int) (out, rest []byte) {
	last, info := len(args)-1, uint8(db)&infoDB
	if _, fits := payloadSize(args, 0); !fits {
		return dst, nil
	}
	if long != last {
		args, info = slices.Clone(args), info|infoSwapped
		args[long], args[last] = args[last], args[long]
	}
	start := len(dst)
	dst = binary.AppendUvarint(appendHeader(dst, 0, frameEffect, info, slot), uint64(len(args)))
	for _, arg := range args[:last] {
		dst = longcopy.Append(binary.AppendUvarint(dst, uint64(len(arg))), arg)
	}
	rest = args[last]
	dst = binary.AppendUvarint(dst, uint64(len(rest)))
	binary.LittleEndian.PutUint32(dst[start:], uint32(len(dst)+len(rest)-start-headerSize))
	return dst, rest
}

// TagZeroCopy is AppendTagged for a result of AppendEffectZeroCopy. The caller must still send rest.
func TagZeroCopy(dst, effect, rest []byte, id writeid.ID, reply []byte) []byte {
	start := len(dst)
	dst = AppendTagged(dst, effect, id, reply)
	binary.LittleEndian.PutUint32(dst[start:], uint32(len(dst)+len(rest)-start-headerSize))
	return dst
}

// payloadSize returns the most that a payload of that many bytes has with args, and whether that fits into a frame.
func payloadSize(args [][]byte, bytes int) (_ int, fits bool) {
	if len(args) == 0 || len(args) > MaxArgs {
		return 0, false
	}
	bytes += binary.MaxVarintLen32
	for _, arg := range args {
		if bytes += binary.MaxVarintLen32 + len(arg); bytes > MaxEffect {
			return 0, false
		}
	}
	return bytes, true
}

// appendResyncMarker appends an effect without arguments, which makes the replica request a full sync.
func appendResyncMarker(dst []byte, slot uint16) []byte {
	return append(appendHeader(dst, 1, frameEffect, 0, slot), 0)
}

// Chain marks consecutive effects of one slot as an atomic group, which a replica applies entirely or not at all. They
// must be passed to one call of [Sender.Append]. The last one carries the write ID.
func Chain(effects []byte) {
	for len(effects) >= headerSize {
		size := FrameSize(effects)
		if size >= len(effects) {
			return
		}
		effects[5] |= infoMore
		effects = effects[size:]
	}
}

// AppendTagged appends an encoded effect, adding a write ID and a reply unless id is zero. This is a separate step
// because a command's last effect and its reply are only known when it ends.
func AppendTagged(dst, effect []byte, id writeid.ID, reply []byte) []byte {
	dst, rest := TagEffect(dst, effect, id, reply)
	return append(dst, rest...)
}

// TagEffect is like AppendTagged, but returns the effect's payload as rest instead of copying it.
func TagEffect(dst, effect []byte, id writeid.ID, reply []byte) (out, rest []byte) {
	start := len(dst)
	dst, rest = append(dst, effect[:headerSize]...), effect[headerSize:]
	if id.Origin == 0 {
		return dst, rest
	}
	if len(reply) > MaxReply {
		reply = nil
	}
	dst = binary.AppendUvarint(id.Append(dst), uint64(len(reply)))
	dst = append(dst, reply...)
	dst[start+5] |= infoRequest
	binary.LittleEndian.PutUint32(dst[start:], uint32(len(dst)+len(rest)-start-headerSize))
	return dst, rest
}

// effect is a decoded Effect frame. Its slices alias the frame.
type effect struct {
	id    writeid.ID
	reply []byte
	args  [][]byte // empty if the frame only forces a full sync

	last            int    // index of the argument that was encoded last
	preSentID, size uint64 // with infoPreSent: ID and size of that argument
}

// parse decodes the payload of an Effect frame into e, which must be zero, reusing the memory of args.
func (e *effect) parse(h header, body []byte, args [][]byte) (err error) {
	if h.info&infoRequest != 0 {
		if len(body) < writeid.Size {
			return fmt.Errorf("%w: truncated write ID in an effect", ErrFrame)
		}
		e.id, body, _ = writeid.Parse(body)
		if e.reply, body, err = field(body); err != nil {
			return err
		}
		if e.id.Origin == 0 || len(e.reply) > MaxReply {
			return fmt.Errorf("%w: an effect's request of origin %d with %d bytes of reply", ErrFrame, e.id.Origin, len(e.reply))
		}
	}
	n, body, err := varint(body)
	if err != nil {
		return err
	}
	if n > MaxArgs || n > uint64(len(body)) {
		return fmt.Errorf("%w: an effect with %d arguments in %d bytes", ErrFrame, n, len(body))
	}
	if e.args = args[:0]; int(n) > cap(args) {
		e.args = make([][]byte, 0, max(int(n), 2*cap(args)))
	}
	for i := range n {
		var arg []byte
		if h.info&infoPreSent != 0 && i == n-1 {
			if e.size, body, err = varint(body); err != nil || len(body) != preSentIDSize {
				return fmt.Errorf("%w: pre-sent value ID of %d bytes", ErrFrame, len(body))
			}
			e.preSentID, body = number(body, 0), nil
			e.args = append(e.args, nil)
			break
		}
		if arg, body, err = field(body); err != nil {
			return err
		}
		e.args = append(e.args, arg)
	}
	if len(body) > 0 {
		return fmt.Errorf("%w: %d trailing bytes in an effect", ErrFrame, len(body))
	}
	if e.last = len(e.args) - 1; h.info&infoSwapped != 0 {
		if e.last <= PayloadArg {
			return fmt.Errorf("%w: flags %#x of an effect", ErrFrame, h.info)
		}
		e.args[PayloadArg], e.args[e.last] = e.args[e.last], e.args[PayloadArg]
		e.last = PayloadArg
	}
	return nil
}

func varint(p []byte) (n uint64, rest []byte, err error) {
	if len(p) > 0 && p[0] < 0x80 {
		return uint64(p[0]), p[1:], nil
	}
	n, size := binary.Uvarint(p)
	if size <= 0 {
		return 0, nil, fmt.Errorf("%w: truncated number in an effect", ErrFrame)
	}
	return n, p[size:], nil
}

// field reads a length-prefixed byte string.
func field(p []byte) (b, rest []byte, err error) {
	if len(p) > 0 && p[0] < 0x80 && int(p[0]) < len(p) {
		end := 1 + int(p[0])
		return p[1:end:end], p[end:], nil
	}
	n, p, err := varint(p)
	if err != nil {
		return nil, nil, err
	}
	if n > uint64(len(p)) {
		return nil, nil, fmt.Errorf("%w: %d of %d bytes of an argument", ErrFrame, len(p), n)
	}
	return p[:n:n], p[n:], nil
}
