// Package transfer copies a snapshot of a Redis keyspace into a cluster.
//
// A [Source] yields keys as DUMP payloads. [Import] sends them undecoded to a [Target] with RESTORE ... REPLACE ABSTTL.
// That command is idempotent, and a snapshot's keys are independent of each other, so batches travel concurrently and
// are sent again when a node fails. A large value is sent in pieces instead (upload.go, and package split). A dry run
// reads the same sources, and only counts.
//
// The subpackages read RDB files (rdbfile), connect to a source server (endpoint), take its snapshot (psync, scan),
// check that an import can succeed (preflight), apply later writes (follow), and compare both sides (verify).
package transfer

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"math"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
)

// readBufferBytes is the buffer in front of an RDB reader.
const readBufferBytes = 256 << 10

// Entry is a key, a function library or another record of a snapshot. Its Offset is 0 unless it is from an RDB stream.
type Entry = rdbfile.Entry

// Source is the snapshot of one file or server.
type Source interface {
	// Next returns the next entry, which is valid until the next call, or io.EOF after a complete snapshot. It
	// releases the previous entry from p, and reserves the next one.
	Next(ctx context.Context, p *Permit) (*Entry, error)
	// Progress returns the bytes read, or the keys of a KeyCounter. total is 0 if unknown. It may run during Next.
	Progress() (done, total int64)
	// String names the source in messages.
	String() string
}

// KeyCounter is a Source that does not know its size in bytes, and whose Progress counts keys.
type KeyCounter interface {
	Source
	CountsKeys()
}

// Stream is a Source that reads the RDB format.
type Stream struct {
	name   string
	size   int64
	offset atomic.Int64
	input  meteredReader
	rdb    *rdbfile.Reader
}

// NewStream reads a snapshot of size bytes, or of unknown size if that is 0. It may read beyond the snapshot's end.
// Next does not interrupt a blocked read of r.
func NewStream(name string, r io.Reader, size int64) *Stream {
	s := &Stream{name: name, size: size, input: meteredReader{r: r}}
	s.rdb = rdbfile.NewReader(bufio.NewReaderSize(&s.input, readBufferBytes))
	s.rdb.MaxPayload = math.MaxInt64
	return s
}

// meteredReader reserves the bytes as they arrive, because a value's size is known only at its end.
type meteredReader struct {
	r      io.Reader
	ctx    context.Context
	permit *Permit
}

func (m *meteredReader) Read(p []byte) (int, error) {
	n, err := m.r.Read(p)
	return n, cmp.Or(m.permit.Reserve(m.ctx, int64(n)), err)
}

// Next implements Source.
func (s *Stream) Next(ctx context.Context, p *Permit) (*Entry, error) {
	if p.Held() {
		s.rdb.FreePayload()
	}
	if p.Release(); p != nil {
		s.rdb.SpillTo(&p.Buffer)
	}
	s.input.ctx, s.input.permit = ctx, p //nolint:fatcontext // replaces the context, and derives none
	e, err := s.rdb.Next()
	s.offset.Store(s.rdb.Offset())
	return e, err
}

// Progress implements Source, in bytes.
func (s *Stream) Progress() (done, total int64) { return s.offset.Load(), s.size }

// String implements Source.
func (s *Stream) String() string { return s.name }
