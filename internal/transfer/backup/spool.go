package backup

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/server/replay"
)

const (
	// partitions is the number of spool files. The keys of one must fit into memory.
	partitions     = 64
	partitionSlots = slots.Count / partitions

	fileBufferBytes = 64 << 10
	// loadBytes is how many bytes of records are replayed at a time.
	loadBytes = 256 << 10
)

// tempFile is written once and then read. It has no name, so that not even a killed process leaves it behind.
type tempFile struct {
	*bufio.Writer
	file *os.File
}

func newTempFile(dir string) (*tempFile, error) {
	f, err := os.CreateTemp(dir, ".ringcache-spool-*")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &tempFile{bufio.NewWriterSize(f, fileBufferBytes), f}, nil
}

func (t *tempFile) rewind() (*bufio.Reader, error) {
	if err := t.Flush(); err != nil {
		return nil, err
	}
	_, err := t.file.Seek(0, io.SeekStart)
	return bufio.NewReaderSize(t.file, fileBufferBytes), err
}

// close frees the disk space. It may be called again.
func (t *tempFile) close() { _ = t.file.Close() }

// spool has a file for each partition, with the records of all streams. Three varints precede a record: the number of
// its stream, the stream's offset after it, and its length.
type spool struct {
	mu    sync.Mutex // for writes to the files
	files []*tempFile
}

func newSpool(dir string) (*spool, error) {
	s := new(spool)
	for range partitions {
		f, err := newTempFile(dir)
		if err != nil {
			s.close()
			return nil, fmt.Errorf("create the spool: %w", err)
		}
		s.files = append(s.files, f)
	}
	return s, nil
}

func (s *spool) close() {
	for _, f := range s.files {
		f.close()
	}
}

// spoolWriter adds one stream to a spool.
type spoolWriter struct {
	spool    *spool
	stream   int64
	splitter *replication.Splitter
	offset   int64  // after the last whole record
	partial  []byte // the start of the next one; it grows only with the bytes that arrive
}

func (s *spool) newWriter(stream int64) *spoolWriter {
	return &spoolWriter{spool: s, stream: stream, splitter: replication.NewSplitter(partitions)}
}

func (w *spoolWriter) received() int64 { return w.offset + int64(len(w.partial)) }

// add spools the next bytes of the stream.
func (w *spoolWriter) add(piece string) error {
	w.partial = append(w.partial, piece...)
	w.spool.mu.Lock()
	defer w.spool.mu.Unlock()
	used, err := w.splitter.Split(w.partial, func(partition int, record []byte, end int) error {
		f := w.spool.files[partition]
		header := binary.AppendUvarint(f.AvailableBuffer(), uint64(w.stream))
		header = binary.AppendUvarint(binary.AppendUvarint(header, uint64(w.offset)+uint64(end)), uint64(len(record)))
		_, _ = f.Write(header) // the next write returns its error
		_, err := f.Write(record)
		return err
	})
	switch w.offset += int64(used); {
	case used > 2*loadBytes: // do not keep the memory of a large value
		w.partial = slices.Clone(w.partial[used:])
	case used > 0:
		w.partial = append(w.partial[:0], w.partial[used:]...)
	}
	return err
}

// replay loads each slot of a partition from its primary's stream, up to the mark. It then frees the partition's file.
func (s *spool) replay(ctx context.Context, partition int, marks []mark, into *replay.Keyspace) error {
	defer s.files[partition].close()
	var wanted []slots.Set
	type source struct {
		index   int
		end     uint64
		records []byte
	}
	sources := map[uint64]*source{}
	for i := range marks {
		var set slots.Set
		for n := range partitionSlots {
			slot := uint16(partition*partitionSlots + n)
			set.Set(slot, marks[i].slots.Has(slot))
		}
		if !set.Empty() {
			sources[uint64(marks[i].stream)] = &source{index: len(wanted), end: uint64(marks[i].offset)}
			wanted = append(wanted, set)
		}
	}
	into.Reset(wanted)
	load := func(from *source) error {
		defer func() { from.records = from.records[:0] }()
		return errors.Join(ctx.Err(), into.Load(from.index, from.records))
	}
	r, err := s.files[partition].rewind()
	for err == nil {
		var stream, end uint64
		var length int
		if stream, end, length, err = readSpoolHeader(r); err != nil {
			break
		}
		from := sources[stream]
		if from == nil || end > from.end {
			_, err = r.Discard(length)
			continue
		}
		at := len(from.records)
		from.records = slices.Grow(from.records, length)[:at+length]
		if _, err = io.ReadFull(r, from.records[at:]); err == nil && len(from.records) >= loadBytes {
			err = load(from)
		}
	}
	if !errors.Is(err, errSpoolEnd) {
		return err
	}
	for _, from := range sources {
		if err := load(from); err != nil {
			return err
		}
	}
	return into.Finish()
}

var errSpoolEnd = errors.New("end of the spool")

func readSpoolHeader(r *bufio.Reader) (stream, end uint64, length int, err error) {
	if stream, err = binary.ReadUvarint(r); errors.Is(err, io.EOF) {
		return 0, 0, 0, errSpoolEnd
	}
	var n uint64
	if err == nil {
		end, err = binary.ReadUvarint(r)
	}
	if err == nil {
		n, err = binary.ReadUvarint(r)
	}
	if n > replication.MaxRecord {
		err = errors.New("the spool is corrupt")
	}
	return stream, end, int(n), err
}
