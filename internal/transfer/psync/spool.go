package psync

import (
	"fmt"
	"io"
	"os"
	"sync"
)

// spoolSegments is the number of files that a full spool has. Disk space is reclaimed one file at a time.
const spoolSegments = 256

// spool is a bounded FIFO of bytes on disk, for one writer and one reader. Its files are unlinked as soon as they are
// open, so no other user can read them, and not even a killed process leaves them behind.
type spool struct {
	dir          string
	segmentBytes int64

	mu            sync.Mutex
	changed       sync.Cond
	files         []*os.File // files[0] holds the position read
	read, written int64
	mark          int64 // the position at which Read returns io.EOF, or -1
	filled        bool  // Write has had to wait
	err           error
}

// newSpool creates the first file at once, to report an unusable directory early.
func newSpool(dir string, limitBytes int64) (*spool, error) {
	s := &spool{dir: dir, segmentBytes: max(limitBytes/spoolSegments, 1), mark: -1}
	s.changed.L = &s.mu
	return s, s.grow()
}

// spoolError is a failure of the local disk, which reconnecting does not fix.
type spoolError struct{ error }

func (e spoolError) Error() string { return fmt.Sprintf("spool file (see --spool-dir): %v", e.error) }

func (s *spool) grow() error {
	f, err := os.CreateTemp(s.dir, "ringcache-import-")
	if err != nil {
		return spoolError{err}
	}
	if err := os.Remove(f.Name()); err != nil {
		f.Close()
		return spoolError{err}
	}
	s.files = append(s.files, f)
	return nil
}

// Write appends p, and blocks while the spool is full.
func (s *spool) Write(p []byte) (n int, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for n < len(p) && err == nil {
		switch i := int(s.written/s.segmentBytes - s.read/s.segmentBytes); {
		case s.err != nil:
			err = s.err
		case i == spoolSegments:
			s.filled = true
			s.changed.Wait()
		case i == len(s.files):
			err = s.grow()
		default:
			size := int(min(int64(len(p)-n), s.segmentBytes-s.written%s.segmentBytes))
			if _, err := s.files[i].Write(p[n : n+size]); err != nil {
				return n, spoolError{err}
			}
			n += size
			s.written += int64(size)
			s.changed.Broadcast()
		}
	}
	return n, err
}

// Read blocks while the spool is empty.
func (s *spool) Read(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.err == nil && s.read == s.written && s.read != s.mark {
		s.changed.Wait()
	}
	end := s.written
	switch {
	case s.err != nil:
		return 0, s.err
	case s.read == s.mark:
		return 0, io.EOF
	case s.mark >= 0:
		end = s.mark
	}
	at := s.read % s.segmentBytes
	n, err := s.files[0].ReadAt(p[:min(int64(len(p)), end-s.read, s.segmentBytes-at)], at)
	if err != nil {
		return 0, spoolError{err}
	}
	s.read += int64(n)
	if at+int64(n) == s.segmentBytes {
		s.files[0].Close()
		s.files = s.files[1:]
		s.changed.Broadcast()
	}
	return n, nil
}

// setMark makes Read end after the bytes written so far, until clearMark.
func (s *spool) setMark() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mark = s.written
	s.changed.Broadcast()
}

func (s *spool) clearMark() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mark = -1
}

func (s *spool) wasFull() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.filled
}

// close discards the contents. Reads and writes then fail with the first err given.
func (s *spool) close(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.err == nil {
		s.err = err
	}
	for _, f := range s.files {
		f.Close()
	}
	s.files = nil
	s.changed.Broadcast()
}
