package transfer

import (
	"bytes"
	"errors"
	"io"
	"os"
	"testing"
)

func TestPipeOutlivesFailedSpool(t *testing.T) {
	want := bytes.Repeat([]byte("0123456"), readBufferBytes/2)
	for _, spool := range []Spool{{Limit: 1}, {Limit: readBufferBytes + 1}, {Limit: int64(len(want)) - 1}, {Dir: os.DevNull, Limit: 1 << 30}} {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = w.Write(want); w.Close() }()
		pipe := &File{input: fileReader{file: r}}
		if _, err := spool.CopyFile(t.Context(), pipe); !errors.Is(err, ErrNotSpooled) {
			t.Errorf("%+v: %v", spool, err)
		}
		if got, err := io.ReadAll(pipe.contents()); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%+v: read %d of %d bytes: %v", spool, len(got), len(want), err)
		}
		pipe.Close()
	}
}
