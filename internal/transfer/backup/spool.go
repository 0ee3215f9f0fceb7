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
	"github.com/ringcache/ringcache/internal/spill"
	"github.com/ringcache/ringcache/replication"
	"github.com/ringcache/ringcache/server/replay"
)

const (
	// partitions is the number of spool files. The keys of one are replayed together.
	partitions     = 64
	partitionSlots = slots.Count / partitions

	fileBufferBytes = 64 << 10
	// loadBytes is how many bytes of records are replayed at a time.
	loadBytes = 256 << 10
)

// tempFile is written once and then read. It has no name, so that not even a killed process leaves it behind.
type tempFile struct {
	*bufio.Writer
	file    *os.File
	flushed checkedWriter
}

// tempDir is where temporary files go.
type tempDir struct {
	path       string
	checkSpace func(bytes int64) error // may be nil
}

// checkedWriter counts the bytes that it writes, and asks check first, unless that is nil.
type checkedWriter struct {
	w     io.Writer
	check func(bytes int64) error
	bytes int64
}

func (c *checkedWriter) Write(p []byte) (n int, err error) {
	if c.check != nil {
		err = c.check(int64(len(p)))
	}
	if err == nil {
		n, err = c.w.Write(p)
	}
	c.bytes += int64(n)
	return n, err
}

func (t *tempFile) size() int64 { return t.flushed.bytes + int64(t.Buffered()) }

func newTempFile(dir tempDir) (*tempFile, error) {
	f, err := os.CreateTemp(dir.path, ".ringcache-spool-*")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	t := &tempFile{file: f, flushed: checkedWriter{w: f, check: dir.checkSpace}}
	t.Writer = bufio.NewWriterSize(&t.flushed, fileBufferBytes)
	return t, nil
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
	dir   string
}

func newSpool(dir tempDir) (*spool, error) {
	s := &spool{dir: dir.path}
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
	offset   int64        // after the last whole record
	partial  spill.Buffer // the start of the next one; it grows only with the bytes that arrive
}

func (s *spool) newWriter(stream int64) *spoolWriter {
	return &spoolWriter{spool: s, stream: stream, splitter: replication.NewSplitter(partitions), partial: spill.Buffer{Dir: s.dir}}
}

func (w *spoolWriter) close() { w.partial.Reset() }

func (w *spoolWriter) received() int64 { return w.offset + int64(len(w.partial.B)) }

// add spools the next bytes of the stream.
func (w *spoolWriter) add(piece string) error {
	if err := w.partial.Grow(len(piece)); err != nil {
		return err
	}
	w.partial.B = append(w.partial.B, piece...)
	w.spool.mu.Lock()
	defer w.spool.mu.Unlock()
	used, err := w.splitter.Split(w.partial.B, func(partition int, record []byte, end int) error {
		f := w.spool.files[partition]
		header := binary.AppendUvarint(f.AvailableBuffer(), uint64(w.stream))
		header = binary.AppendUvarint(binary.AppendUvarint(header, uint64(w.offset)+uint64(end)), uint64(len(record)))
		_, _ = f.Write(header) // the next write returns its error
		_, err := f.Write(record)
		return err
	})
	switch w.offset += int64(used); {
	case used > 2*loadBytes: // do not keep the memory of a large value
		rest := slices.Clone(w.partial.B[used:])
		w.partial.Reset()
		w.partial.B = rest
	case used > 0:
		w.partial.B = append(w.partial.B[:0], w.partial.B[used:]...)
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
		records spill.Buffer
	}
	sources := map[uint64]*source{}
	for i := range marks {
		var set slots.Set
		for n := range partitionSlots {
			slot := uint16(partition*partitionSlots + n)
			set.Set(slot, marks[i].slots.Has(slot))
		}
		if !set.Empty() {
			sources[uint64(marks[i].stream)] = &source{index: len(wanted), end: uint64(marks[i].offset), records: spill.Buffer{Dir: s.dir}}
			wanted = append(wanted, set)
		}
	}
	into.Reset(wanted)
	load := func(from *source) error {
		defer from.records.Reset()
		return errors.Join(ctx.Err(), into.Load(from.index, from.records.B))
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
		if err = appendRecord(&from.records, r, length); err == nil && len(from.records.B) >= loadBytes {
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

// appendRecord reads length bytes into b. After an error, b is empty.
func appendRecord(b *spill.Buffer, r io.Reader, length int) error {
	at, err := len(b.B), b.Grow(length)
	if err == nil {
		b.B = b.B[:at+length]
		_, err = io.ReadFull(r, b.B[at:])
	}
	if err != nil {
		b.Reset()
	}
	return err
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
