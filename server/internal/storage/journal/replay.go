package journal

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
)

// Stored describes the journal that an earlier process has left.
type Stored struct {
	// Incarnations are those of the last process that wrote records, and of the later ones that opened the journal.
	Incarnations []uint64
	Bytes        int64
}

// open reads the manifest, and adds this process to it. It returns nil if the node has no journal. damage says why a
// journal that exists cannot be read.
func (f *files) open(newMember bool, formerNode string) (stored *Stored, damage, err error) {
	names, err := f.dir.List()
	if err != nil {
		return nil, nil, err
	}
	found := segmentsAmong(names)
	for _, s := range found {
		f.last = max(f.last, s.Number)
	}
	m, err := manifest{}, errNoManifest
	if slices.Contains(names, manifestName) {
		m, err = readManifest(f.dir)
	} else if len(found) == 0 || slices.Contains(names, garbageMarker) {
		return nil, nil, nil
	}
	switch damaged := errors.Is(err, ErrDamaged); {
	case err != nil && !damaged:
		return nil, nil, err
	case !damaged && formerNode != "" && m.Node == formerNode:
		f.preserve, f.former = Foreign, m.Incarnations
		f.obsolete.Store(true)
		return nil, nil, nil
	case newMember, !damaged && m.Node != f.node:
		f.preserve = Foreign
		f.obsolete.Store(true)
		return nil, nil, f.setAside() // at once, because the node is not new at its next start
	case damaged:
		f.stored, f.preserve = found, Damaged
		return &Stored{}, err, nil
	}
	m.addIncarnation(f.incarnation)
	if m.Checkpoint.index(m.Segments) >= 0 {
		f.setCheckpoint(m.Checkpoint, m.Segments)
	}
	f.setStored(m.Segments)
	stored = &Stored{Incarnations: m.Incarnations}
	for i := range m.Segments {
		f.last = max(f.last, m.Segments[i].Number)
		if file, err := f.dir.Open(m.Segments[i].name()); err == nil { // replay reports the errors
			size, _ := file.Size()
			stored.Bytes += size
			file.Close()
		}
	}
	f.total.Store(stored.Bytes)
	return stored, nil, m.write(f.dir)
}

// replayChunk is how many bytes of short blocks are passed on together.
const replayChunk = 1 << 20

// replayer reads the blocks of consecutive segments.
type replayer struct {
	apply   func(records []byte, read int64) error
	records []byte // not applied yet
	packed  []byte // the data of the last compressed block
	read    int64  // bytes of all segments so far
	stopped error  // the error of apply
}

func (r *replayer) flush() {
	if len(r.records) > 0 && r.stopped == nil {
		r.stopped = r.apply(r.records, r.read)
	}
	if r.records = r.records[:0]; cap(r.records) > 4*replayChunk {
		r.records = nil
	}
}

// replay passes all records to apply, up to the first bad block. torn is the size of an unsynced end that it has left
// out.
func (f *files) replay(apply func(records []byte, read int64) error) (torn int64, err error) {
	r := replayer{apply: apply}
	for i := 0; i < len(f.stored) && err == nil && r.stopped == nil; i++ {
		s := &f.stored[i]
		if torn, err = r.segment(f.dir, s, i == len(f.stored)-1); err != nil {
			f.preserve, err = Damaged, fmt.Errorf("%w: %s: %w", ErrDamaged, s.name(), err)
		}
	}
	if r.flush(); r.stopped != nil {
		return 0, r.stopped
	}
	return torn, err
}

// segment replays one segment. It sets Bytes of the last one to what it has found and synced.
func (r *replayer) segment(dir FS, s *segment, last bool) (torn int64, err error) {
	file, err := dir.Open(s.name())
	if err != nil {
		return 0, err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return 0, err
	}
	if !last {
		size = min(size, s.Bytes)
	}
	end, err := r.blocks(file, s.Salt, 0, size)
	if err != nil || r.stopped != nil {
		return 0, err
	}
	synced := end < s.Bytes
	if !synced && end < size {
		if torn, synced, err = scanEnd(file, s.Salt, end, size); err != nil {
			return 0, err
		}
	}
	if synced {
		return 0, badBlockError(end)
	}
	if last { // after a process was killed, the page cache may have more than the disk
		s.Bytes, err = end, file.Sync()
	}
	return torn, err
}

func badBlockError(offset int64) error {
	return fmt.Errorf("the block at offset %d is missing or has a wrong checksum", offset)
}

// blocks replays the consecutive valid blocks between the offsets start and limit, and returns their end.
func (r *replayer) blocks(file File, salt uint32, start, limit int64) (end int64, err error) {
	rd := bufio.NewReaderSize(io.NewSectionReader(file, start, limit-start), 64<<10)
	for end = start; r.stopped == nil; {
		p, err := rd.Peek(blockHeaderSize)
		h, ok := parseBlockHeader(p, salt, end)
		if !ok || h.length > uint64(limit-end-blockHeaderSize) {
			return end, unlessEOF(err)
		}
		_, _ = rd.Discard(blockHeaderSize)
		if ok, err := r.addBlock(rd, h, salt); !ok {
			return end, unlessEOF(err)
		}
		size := blockHeaderSize + int64(h.length)
		if end, r.read = end+size, r.read+size; len(r.records) >= replayChunk {
			r.flush()
		}
	}
	return end, nil
}

// addBlock reads the data that follows a header, and adds its records if it is valid.
func (r *replayer) addBlock(rd io.Reader, h blockHeader, salt uint32) (ok bool, err error) {
	if h.compressed && h.length > plainLengthBytes+maxCompressedRecords {
		return false, nil
	}
	from := len(r.records)
	grown := slices.Grow(r.records, int(h.length))[:from+int(h.length)]
	if _, err := io.ReadFull(rd, grown[from:]); err != nil || checksum(salt, grown[from:]) != h.dataCRC {
		return false, err
	}
	if !h.compressed {
		r.records = grown
		return true, nil
	}
	r.packed = append(r.packed[:0], grown[from:]...)
	r.records, ok = appendDecompressed(grown[:from], r.packed)
	return ok, nil
}

func unlessEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil
	}
	return err
}

// scanEnd reads a segment from its first bad block on. synced reports whether the header of a later block says that the
// bad one was synced. Otherwise torn is the number of these bytes, without the preallocated zeros at their end.
func scanEnd(file File, salt uint32, bad, size int64) (torn int64, synced bool, err error) {
	buf := make([]byte, min(replayChunk+blockHeaderSize, size-bad))
	for at := bad; at < size; at += replayChunk {
		n, err := file.ReadAt(buf, at)
		if unlessEOF(err) != nil {
			return 0, false, err
		}
		if used := len(bytes.TrimRight(buf[:n], "\x00")); used > 0 {
			torn = at + int64(used) - bad
		}
		for from := 0; ; from++ {
			i := bytes.Index(buf[from:n], []byte(blockMagic))
			if i < 0 {
				break
			}
			from += i
			if h, ok := parseBlockHeader(buf[from:n], salt, at+int64(from)); ok && h.synced > uint64(bad) {
				return 0, true, nil
			}
		}
	}
	return torn, false, nil
}
