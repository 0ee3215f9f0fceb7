package backup

import (
	"bytes"
	"io"
	"syscall"
	"testing"
)

func TestTempFileSavesSpace(t *testing.T) {
	content := bytes.Repeat([]byte("some text "), 10*punchBytes/10)
	for _, compress := range []bool{false, true} {
		f, err := newTempFile(tempDir{path: t.TempDir(), compress: compress})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(f.close)
		_, _ = f.Write(content) // rewind returns the error
		r, err := f.rewind()
		if err != nil || compress != (f.flushed.bytes < punchBytes) {
			t.Fatalf("with compress %v, the file has %d bytes: %v", compress, f.flushed.bytes, err)
		}
		if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, content) {
			t.Errorf("with compress %v, read %d bytes: %v", compress, len(got), err)
		}
		var st syscall.Stat_t
		if err := syscall.Fstat(int(f.file.Fd()), &st); err != nil || st.Blocks*512 > punchBytes {
			t.Errorf("with compress %v, the file still has %d blocks: %v", compress, st.Blocks, err)
		}
	}
}
