package replication

import (
	"encoding/binary"
	"fmt"

	"github.com/ringcache/ringcache/ring"
)

// Reads have no effects, so a replica would take a key that is only read for idle, and evict it first once promoted.
// Access hints tell it the primary's access metadata. They change no position, no reply waits for them, and they are
// not recorded. The payload of a Hints frame is the sender's clock in Unix ms, and then for each key:
//
//	0      8      10         11       14
//	| hash | slot | database | access |
//
// A full sync uses the same frames for the keys that have no image, and an empty one to tell the clock of its images.

// AccessMode is the meaning of a key's 24 bits of access metadata, which only the keyspace interprets.
type AccessMode uint8

// The access modes.
const (
	AccessLRU AccessMode = iota
	AccessLFU
	AccessDensity // needs feature.DensityEviction, and is never recorded
)

// AccessHint is the access metadata of one key. The cluster's keyed hash identifies the key within its slot.
type AccessHint struct {
	Hash   uint64
	Access uint32
	Slot   uint16
	DB     uint8
}

// HintHeader describes a batch of hints.
type HintHeader struct {
	Now    int64 // the sender's clock, Unix ms
	Mode   AccessMode
	Copied bool // a full sync has just sent these keys, so their metadata on the replica means nothing
}

// AccessTarget is a [Target] that takes hints, and images with AccessDensity.
type AccessTarget interface {
	// ApplyHints updates the access metadata of those keys that exist. No latch is held. from.Now also holds for the
	// images that follow.
	ApplyHints(from HintHeader, hints []AccessHint)
	// LoadDensity is Load for the images of AppendDensityImage.
	LoadDensity(slot uint16, db int, images []byte) error
	// DensityToLRU converts images that LoadDensity has accepted to AccessLRU, in place.
	DensityToLRU(images []byte)
}

const (
	hintSize = 14
	// maxHints limits the hints in a frame.
	maxHints = 1024
	// maxHintBacklog is the number of unacknowledged bytes from which a stream drops hints. So is the Buffer divided by
	// hintBacklogDivisor, if that is less: hints must never make a stream overflow.
	maxHintBacklog, hintBacklogDivisor = 1 << 20, 8
	// infoCopied is HintHeader.Copied. The other bits of a Hints frame's info are the mode.
	infoCopied = 0x80
)

// AppendHints encodes hints as one or more frames. The receiver must support feature.AccessHints.
func AppendHints(dst []byte, from HintHeader, hints []AccessHint) []byte {
	info := uint8(from.Mode)
	if from.Copied {
		info |= infoCopied
	}
	for {
		n := min(len(hints), maxHints)
		dst = appendHeader(dst, uint32(8+n*hintSize), frameHints, info, 0)
		dst = binary.LittleEndian.AppendUint64(dst, uint64(from.Now))
		for _, h := range hints[:n] {
			dst = binary.LittleEndian.AppendUint64(dst, h.Hash)
			dst = binary.LittleEndian.AppendUint16(dst, h.Slot)
			dst = binary.LittleEndian.AppendUint32(dst, uint32(h.DB)|h.Access<<8)
		}
		if hints = hints[n:]; len(hints) == 0 {
			return dst
		}
	}
}

// parseHints decodes a Hints frame, and appends its hints to dst.
func parseHints(h header, body []byte, dst []AccessHint) (from HintHeader, hints []AccessHint, err error) {
	from = HintHeader{Now: int64(number(body, 0)), Mode: AccessMode(h.info &^ infoCopied), Copied: h.info&infoCopied != 0}
	if body = body[8:]; from.Now < 0 || from.Mode > AccessDensity || len(body)%hintSize != 0 {
		return from, nil, fmt.Errorf("%w: %s of %d bytes, with flags %#x and the time %d", ErrFrame, h.typ, h.bytes, h.info, from.Now)
	}
	for ; len(body) > 0; body = body[hintSize:] {
		hint := AccessHint{Hash: number(body, 0), Slot: binary.LittleEndian.Uint16(body[8:]), DB: body[10], Access: binary.LittleEndian.Uint32(body[10:]) >> 8}
		if hint.Slot >= ring.Slots || hint.DB > infoDB {
			return from, nil, fmt.Errorf("%w: %s of slot %d, database %d", ErrFrame, h.typ, hint.Slot, hint.DB)
		}
		dst = append(dst, hint)
	}
	return from, dst, nil
}

// AppendHints sends the result of [AppendHints], unless the replica is disconnected, overloaded or behind.
func (s *Sender) AppendHints(frames []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fits := s.mu.buf.len()+len(frames) <= min(maxHintBacklog, s.opt.Buffer/hintBacklogDivisor)
	if fits && s.mu.healthy && s.Backpressure() == NoBackpressure {
		s.put(frames)
	}
}

// handleHints applies the hints for the slots that follow this stream.
func (r *Receiver) handleHints(h header, body []byte) error {
	from, hints, err := parseHints(h, body, r.hints[:0])
	target, ok := r.opt.Target.(AccessTarget)
	if err != nil || !ok {
		return err
	}
	r.hints = hints[:0]
	for _, hint := range hints {
		f := r.in.mu.slots.at(hint.Slot)
		if f == nil {
			continue
		}
		liveRead := f.state == followLive && !from.Copied
		syncing := f.state == followSync && r.in.accepts(hint.Slot, f.term)
		if liveRead || syncing {
			r.hints = append(r.hints, hint)
		}
	}
	target.ApplyHints(from, r.hints)
	return nil
}
