package journal

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
)

// ErrNoJournal means that a directory has no segments.
var ErrNoJournal = errors.New("the directory has no journal")

// Salvage passes the records in dir to apply, whichever node has written them, and changes nothing. It skips damage,
// and works without a manifest. damage describes the first that it has met: records may then be missing anywhere.
func Salvage(dir FS, apply func(records []byte) error) (damage, err error) {
	names, err := dir.List()
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(names, isSegment) {
		return nil, ErrNoJournal
	}
	m, damage := manifest{}, errNoManifest
	if slices.Contains(names, manifestName) {
		if m, damage = readManifest(dir); damage != nil && !errors.Is(damage, ErrDamaged) {
			return nil, damage
		}
	}
	listed := damage == nil
	if !listed {
		m.Segments = segmentsAmong(names)
	}
	r := replayer{apply: func(records []byte, _ int64) error { return apply(records) }}
	for i := 0; i < len(m.Segments) && r.stopped == nil; i++ {
		s := &m.Segments[i]
		if err := r.salvageSegment(dir, s, listed, i == len(m.Segments)-1); err != nil {
			damage = cmp.Or(damage, fmt.Errorf("%w: %s: %w", ErrDamaged, s.name(), err))
		}
	}
	r.flush()
	return damage, r.stopped
}

// salvageSegment replays the valid blocks of a segment, except those of a torn end. listed says that s is from a
// manifest.
func (r *replayer) salvageSegment(dir FS, s *segment, listed, last bool) (damage error) {
	file, err := dir.Open(s.name())
	if err != nil {
		return err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return err
	}
	if !listed {
		s.Salt = recoverSalt(file)
	} else if !last {
		size = min(size, s.Bytes)
	}
	for at := int64(0); ; {
		end, err := r.blocks(file, s.Salt, at, size)
		if err != nil || r.stopped != nil {
			return cmp.Or(damage, err)
		}
		synced := end < s.Bytes
		if !synced && end < size {
			_, synced, err = scanEnd(file, s.Salt, end, size)
		}
		if !synced {
			return cmp.Or(damage, err)
		}
		damage = cmp.Or(damage, badBlockError(end))
		if at = nextBlock(file, s.Salt, end+1, size); at >= size {
			return damage
		}
	}
}

// nextBlock returns the offset of the first valid block header from at on, or size.
func nextBlock(file File, salt uint32, at, size int64) int64 {
	rd := bufio.NewReader(io.NewSectionReader(file, at, max(0, size-at)))
	for {
		p, err := rd.Peek(blockHeaderSize)
		if err != nil {
			return size
		}
		if _, ok := parseBlockHeader(p, salt, at); ok {
			return at
		}
		skip := 1 + bytes.IndexByte(p[1:], blockMagic[0])
		n, _ := rd.Discard(cmp.Or(skip, len(p)))
		at += int64(n)
	}
}

// recoverSalt computes a segment's salt by running the checksum of its first header backwards. If that header is
// damaged, no block will match.
func recoverSalt(file File) uint32 {
	var header [blockHeaderSize]byte
	_, _ = file.ReadAt(header[:], 0)
	const covered = blockHeaderSize - 4
	crc := ^binary.LittleEndian.Uint32(header[covered:])
	for _, b := range slices.Backward(header[:covered]) {
		i := slices.IndexFunc(castagnoli[:], func(entry uint32) bool { return entry>>24 == crc>>24 }) // it is unique
		crc = (crc^castagnoli[i])<<8 | uint32(byte(i)^b)
	}
	return ^crc
}
