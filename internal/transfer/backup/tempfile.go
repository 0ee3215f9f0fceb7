package backup

import (
	"bufio"
	"cmp"
	"errors"
	"io"
	"os"

	"github.com/pierrec/lz4/v4"
)

const (
	fileBufferBytes = 64 << 10
	// punchBytes is how much of a file is read before its disk space is freed.
	punchBytes = 256 << 10
)

// tempFile is written once and then read. It has no name, so that not even a killed process leaves it behind.
type tempFile struct {
	*bufio.Writer
	file    *os.File
	flushed checkedWriter
	lz4     *lz4.Writer // between Writer and flushed; nil for a plain file
}

// tempDir is where temporary files go.
type tempDir struct {
	path       string
	checkSpace func(bytes int64) error // may be nil
	compress   bool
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

// size returns the bytes that were written to a plain file.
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
	if !dir.compress {
		t.Writer = bufio.NewWriterSize(&t.flushed, fileBufferBytes)
		return t, nil
	}
	t.lz4 = lz4.NewWriter(&t.flushed)
	t.Writer = bufio.NewWriter(t.lz4) // which has a large buffer of its own
	if err := t.lz4.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false)); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return t, nil
}

// rewind ends the writes, and returns the content. That can be read only once.
func (t *tempFile) rewind() (*bufio.Reader, error) {
	var r io.Reader = &freeingReader{file: t.file}
	err := t.Flush()
	if t.lz4 != nil {
		r, err = lz4.NewReader(r), cmp.Or(err, t.lz4.Close())
	}
	return bufio.NewReaderSize(r, fileBufferBytes), err
}

// close frees the disk space. It may be called again.
func (t *tempFile) close() { _ = t.file.Close() }

// freeingReader reads a file from its start, and frees the disk space of what it has read.
type freeingReader struct {
	file        *os.File
	read, freed int64
}

func (r *freeingReader) Read(p []byte) (int, error) {
	n, err := r.file.ReadAt(p, r.read)
	r.read += int64(n)
	if end := r.read - r.read%punchBytes; end > r.freed {
		punchHole(r.file, r.freed, end-r.freed)
		r.freed = end
	}
	return n, err
}
