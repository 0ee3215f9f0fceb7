package replication

import (
	"encoding/binary"
	"fmt"
)

// A full sync sends most keys as images: opaque bytes that the replica's keyspace loads without running a command.

const (
	// MaxImage is the maximum size of one key's raw bytes in an Images frame.
	MaxImage = 32 << 10
	// maxImages is the frame size in bytes after which a new Images frame starts.
	maxImages = 32 << 10
)

// AppendImage appends a key's raw bytes, extending the frame at offset last if possible. last is the previous result
// for the same slot and dst, or -1. counts means that the key carries an LFU counter instead of an LRU time.
func AppendImage(dst []byte, last int, slot uint16, db int, counts bool, image []byte) (out []byte, frame int) {
	info := uint8(db) & infoDB
	if counts {
		info |= infoCounts
	}
	if last < 0 || last+FrameSize(dst[last:]) != len(dst) || dst[last+5] != info || len(dst)-last > maxImages {
		last = len(dst)
		dst = appendHeader(dst, 0, frameImages, info, slot)
	}
	dst = append(dst, image...)
	binary.LittleEndian.PutUint32(dst[last:], uint32(len(dst)-last-headerSize))
	return dst, last
}

func (r *Receiver) handleImages(h header, frame []byte, f *replicaSlot, at uint64, out []byte) ([]byte, error) {
	switch {
	case f.state == followDiverged:
		return out, nil
	case f.state != followSync:
		return out, fmt.Errorf("%w: %s of slot %d, which is not being synced", ErrOrder, h.typ, h.slot)
	case h.info&^(infoDB|infoCounts) != 0:
		return out, fmt.Errorf("%w: flags %#x of %s", ErrFrame, h.info, h.typ)
	}
	r.opt.Target.Lock(h.slot)
	defer r.opt.Target.Unlock(h.slot)
	if !r.in.accepts(h.slot, f.term) || !r.opt.Positions.follows(h.slot, r.in.number) {
		return r.diverge(h.slot, f, at, out), nil
	}
	if err := r.opt.Target.Load(h.slot, int(h.info&infoDB), h.info&infoCounts != 0, frame[headerSize:]); err != nil {
		r.opt.Target.Diverged(h.slot, err)
		return r.diverge(h.slot, f, at, out), nil
	}
	r.opt.Positions.RecordFrames(h.slot, frame, nil)
	return out, nil
}
