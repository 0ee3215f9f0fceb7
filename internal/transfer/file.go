package transfer

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"sync/atomic"

	"github.com/ringcache/ringcache/internal/transfer/rdbfile"
)

// Stdin is the path that stands for the standard input.
const Stdin = "-"

// File is a Source that reads an RDB file, which may be compressed.
type File struct {
	name   string
	size   int64 // 0 for a pipe
	input  fileReader
	stream *Stream // nil before the first Next

	// What Spool.CopyFile has taken from a pipe before it failed.
	head      *File
	unwritten []byte
}

// OpenFile opens a file, a named pipe or Stdin. It reads nothing yet.
func OpenFile(path string) (*File, error) {
	f := &File{name: "standard input", input: fileReader{file: os.Stdin}}
	if path != Stdin {
		file, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		f.name, f.input.file = path, file
	}
	if info, err := f.input.file.Stat(); err == nil && info.Mode().IsRegular() {
		f.size = info.Size()
	}
	return f, nil
}

// Next implements Source. Offsets in errors count uncompressed bytes.
func (f *File) Next(ctx context.Context, p *Permit) (*Entry, error) {
	f.input.ctx = ctx //nolint:fatcontext // replaces the context, and derives none
	if f.stream == nil {
		r, err := rdbfile.Decompress(bufio.NewReaderSize(f.contents(), readBufferBytes))
		if err != nil {
			return nil, err
		}
		f.stream = NewStream(f.name, r, 0)
	}
	e, err := f.stream.Next(ctx, p)
	if errors.Is(err, io.EOF) {
		if err := f.stream.rdb.CheckEnd(); err != nil { // this also reaches the checksum of a compressed file
			return nil, err
		}
	}
	return e, err
}

func (f *File) contents() io.Reader {
	if f.head == nil {
		return &f.input
	}
	return io.MultiReader(io.NewSectionReader(f.head.input.file, 0, f.head.size), bytes.NewReader(f.unwritten), &f.input)
}

// Rewindable reports whether the file can be read more than once.
func (f *File) Rewindable() bool { return f.size > 0 }

// Rewind makes Next start from the beginning.
func (f *File) Rewind() error {
	f.stream = nil
	_, err := f.input.file.Seek(-f.input.read.Swap(0), io.SeekCurrent)
	return err
}

// Progress implements Source, in bytes of the file.
func (f *File) Progress() (done, total int64) { return f.input.read.Load(), f.size }

// String implements Source.
func (f *File) String() string { return f.name }

// Close closes the file.
func (f *File) Close() error {
	if f.head != nil {
		_ = f.head.Close()
	}
	return f.input.file.Close()
}

// fileReader counts bytes, and gives up when ctx ends. An inherited pipe supports no deadline, so the blocked read is
// abandoned, along with its buffer.
type fileReader struct {
	ctx  context.Context
	file *os.File
	read atomic.Int64
}

func (r *fileReader) Read(p []byte) (int, error) {
	if err := context.Cause(r.ctx); err != nil {
		return 0, err
	}
	var n int
	done := make(chan error, 1)
	go func() {
		var err error
		n, err = r.file.Read(p)
		done <- err
	}()
	select {
	case err := <-done:
		r.read.Add(int64(n))
		return n, err
	case <-r.ctx.Done():
		return 0, context.Cause(r.ctx)
	}
}
