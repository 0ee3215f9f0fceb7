package psync

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"
	"testing/synctest"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

func TestSpool(t *testing.T) {
	const limit, mark = 100 * spoolSegments, 2*100*spoolSegments + 7
	dir, random, data := testenv.FastDir(t), testenv.Rand(t), make([]byte, 3*limit)
	for i := range data {
		data[i] = byte(random.Uint32())
	}
	synctest.Test(t, func(t *testing.T) {
		s, err := newSpool(dir, limit)
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			s.Write(data[:mark])
			s.setMark()
			s.Write(data[mark:])
		}()
		synctest.Wait()
		if !s.wasFull() || s.written != limit {
			t.Errorf("the writer waits at %d bytes, want %d", s.written, limit)
		}
		if names, _ := os.ReadDir(dir); len(names) > 0 {
			t.Errorf("files are visible: %v", names)
		}
		if got, err := io.ReadAll(s); err != nil || !bytes.Equal(got, data[:mark]) {
			t.Errorf("before the mark: %d bytes, %v", len(got), err)
		}
		s.clearMark()
		if got, err := io.ReadAll(io.LimitReader(s, 3*limit-mark)); err != nil || !bytes.Equal(got, data[mark:]) {
			t.Errorf("after the mark: %d bytes, %v", len(got), err)
		}
		if len(s.files) > 0 {
			t.Errorf("%d files are not reclaimed", len(s.files))
		}
		go s.close(os.ErrClosed)
		if _, err := s.Read(make([]byte, 1)); !errors.Is(err, os.ErrClosed) {
			t.Errorf("after close: %v", err)
		}
	})
	if _, err := newSpool(dir+"/missing", limit); err == nil {
		t.Error("a missing directory is accepted")
	}
}
