package backup

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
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

	// loadBytes is how many bytes of records are replayed at a time.
	loadBytes = 256 << 10
)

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
