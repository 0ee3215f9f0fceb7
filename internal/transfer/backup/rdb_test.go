package backup

import (
	"bytes"
	"errors"
	"testing"
)

func TestSizeIsKnownInAdvance(t *testing.T) {
	body, err := newRDBBody(tempDir{path: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer body.close()
	body.addAux("name", "value")
	var file bytes.Buffer
	size := body.size()
	if n, err := body.writeFile(&file); err != nil || n != size {
		t.Fatalf("wrote %d of %d bytes: %v", n, size, err)
	}
}

func TestTempFileAsksForSpace(t *testing.T) {
	errFull := errors.New("full")
	f, err := newTempFile(tempDir{path: t.TempDir(), checkSpace: func(int64) error { return errFull }})
	if err != nil {
		t.Fatal(err)
	}
	defer f.close()
	if n, err := f.Write(make([]byte, 2*fileBufferBytes)); n != 0 || !errors.Is(err, errFull) {
		t.Errorf("wrote %d bytes: %v", n, err)
	}
}
