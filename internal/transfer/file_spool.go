package transfer

import (
	"context"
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

// Copy reads r to its end, and returns the copy.
func (s Spool) Copy(name string, r io.Reader) (*File, error) {
	file, err := os.CreateTemp(s.Dir, "ringcache-import-")
	if err != nil {
		return nil, fmt.Errorf("spool %s (see --spool-dir): %w", name, err)
	}
	f := &File{name: name, input: fileReader{file: file}}
	if err = os.Remove(file.Name()); err == nil {
		f.size, err = io.Copy(file, io.LimitReader(r, s.Limit))
	}
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	switch {
	case err != nil:
		err = fmt.Errorf("spool %s: %w", name, err)
	case f.size == s.Limit:
		err = fmt.Errorf("%s must be checked first, and does not fit into the --spool-limit of %s", name, humanize.Bytes(s.Limit))
	default:
		return f, nil
	}
	_ = file.Close()
	return nil, err
}

// CopyFile is Copy for a pipe from which nothing has been read.
func (s Spool) CopyFile(ctx context.Context, pipe *File) (*File, error) {
	return s.Copy(pipe.name, &fileReader{ctx: ctx, file: pipe.input.file})
}
