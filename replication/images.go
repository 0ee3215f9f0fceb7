package replication

import (
	"encoding/binary"
	"fmt"
	"slices"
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
	return appendImage(dst, last, slot, info, image)
}

// AppendDensityImage is AppendImage for a key with [AccessDensity]. The frame must not be recorded.
func AppendDensityImage(dst []byte, last int, slot uint16, db int, image []byte) (out []byte, frame int) {
	return appendImage(dst, last, slot, uint8(db)&infoDB|infoDensity, image)
}

func appendImage(dst []byte, last int, slot uint16, info uint8, image []byte) (out []byte, frame int) {
	if last < 0 || last+FrameSize(dst[last:]) != len(dst) || dst[last+5] != info || len(dst)-last > maxImages {
		last = len(dst)
		dst = appendHeader(dst, 0, frameImages, info, slot)
	}
	dst = append(dst, image...)
	binary.LittleEndian.PutUint32(dst[last:], uint32(len(dst)-last-headerSize))
	return dst, last
}

func (r *Receiver) handleImages(h header, frame []byte, f *replicaSlot, at uint64, out []byte) ([]byte, error) {
	target, _ := r.opt.Target.(AccessTarget)
	density := target != nil && h.info&^infoDB == infoDensity
	switch {
	case f.state == followDiverged:
		return out, nil
	case f.state != followSync:
		return out, fmt.Errorf("%w: %s of slot %d, which is not being synced", ErrOrder, h.typ, h.slot)
	case h.info&^(infoDB|infoCounts) != 0 && !density:
		return out, fmt.Errorf("%w: flags %#x of %s", ErrFrame, h.info, h.typ)
	}
	r.opt.Target.Lock(h.slot)
	defer r.opt.Target.Unlock(h.slot)
	if !r.in.accepts(h.slot, f.term) || !r.opt.Positions.follows(h.slot, r.in.number) {
		return r.diverge(h.slot, f, at, out), nil
	}
	var err error
	if db := int(h.info & infoDB); density {
		err = target.LoadDensity(h.slot, db, frame[headerSize:])
	} else {
		err = r.opt.Target.Load(h.slot, db, h.info&infoCounts != 0, frame[headerSize:])
	}
	if err != nil {
		r.opt.Target.Diverged(h.slot, err)
		return r.diverge(h.slot, f, at, out), nil
	}
	if density && r.opt.Positions.Recording() { // the format of records has no such mode
		frame = slices.Clone(frame)
		frame[5] &^= infoDensity
		target.DensityToLRU(frame[headerSize:])
	}
	r.opt.Positions.RecordFrames(h.slot, frame, nil)
	return out, nil
}
