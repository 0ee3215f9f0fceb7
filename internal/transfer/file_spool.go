package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/ringcache/ringcache/internal/humanize"
)

// Spool holds input that must be read twice, in unlinked files.
type Spool struct {
	Dir   string // "" is the system's temporary directory
	Limit int64  // bytes of one input
}

// ErrNotSpooled is the error for input that exceeds the limit of a Spool, or that its directory does not take.
var ErrNotSpooled = errors.New("see --spool-dir and --spool-limit")

// Copy reads r to its end, and returns the copy.
func (s Spool) Copy(name string, r io.Reader) (*File, error) {
	f, _, err := s.fill(name, r)
	if err != nil {
		_ = f.Close()
		return nil, err
	}
	return f, nil
}

// CopyFile is Copy for a pipe from which nothing has been read. After ErrNotSpooled, the pipe can still be read once
// from its beginning.
func (s Spool) CopyFile(ctx context.Context, pipe *File) (*File, error) {
	pipe.input.ctx = ctx //nolint:fatcontext // replaces the context, and derives none
	f, unwritten, err := s.fill(pipe.name, &pipe.input)
	if err != nil {
		pipe.head, pipe.unwritten = f, unwritten
		return nil, err
	}
	return f, nil
}

// fill copies r to a new file, which the caller must close even after an error. unwritten is what it has read from r
// beyond the size of that file.
func (s Spool) fill(name string, r io.Reader) (f *File, unwritten []byte, err error) {
	file, err := os.CreateTemp(s.Dir, "ringcache-import-")
	if err == nil {
		err = os.Remove(file.Name())
	}
	f = &File{name: name, input: fileReader{file: file}}
	for buf := make([]byte, readBufferBytes); err == nil; {
		n, readErr := r.Read(buf)
		if unwritten = buf[:n]; f.size+int64(n) > s.Limit {
			err = fmt.Errorf("it has over %s", humanize.Bytes(s.Limit))
		} else if _, err = file.WriteAt(unwritten, f.size); err == nil {
			f.size, unwritten = f.size+int64(n), nil
		}
		if readErr != nil && !errors.Is(readErr, io.EOF) {
			return f, nil, fmt.Errorf("spool %s: %w", name, readErr)
		}
		if readErr != nil && err == nil {
			return f, nil, nil
		}
	}
	return f, unwritten, fmt.Errorf("spool %s: %w (%w)", name, err, ErrNotSpooled)
}
