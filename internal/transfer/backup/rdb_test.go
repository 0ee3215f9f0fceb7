package backup

import (
	"bytes"
	"errors"
	"testing"
)

func fileOfNode(t testing.TB, node string) []byte {
	body, err := newRDBBody(tempDir{path: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	defer body.close()
	body.addAux(nodeField, node)
	var file bytes.Buffer
	size := body.size()
	if n, err := body.writeFile(&file); err != nil || n != size {
		t.Fatalf("wrote %d of %d bytes: %v", n, size, err)
	}
	return file.Bytes()
}

func FuzzWrittenBy(f *testing.F) {
	file := fileOfNode(f, "node")
	if got := WrittenBy(file); got != "node" {
		f.Errorf("written by %q", got)
	}
	f.Add(file)
	f.Add([]byte("REDIS0010\xfa\x09redis-ver"))
	f.Fuzz(func(t *testing.T, head []byte) {
		if id := WrittenBy(head); id != "" && !bytes.Contains(head, []byte(nodeField)) {
			t.Errorf("written by %q", id)
		}
	})
}

func TestTempFileAsksForSpace(t *testing.T) {
	errFull := errors.New("full")
	f, err := newTempFile(tempDir{t.TempDir(), func(int64) error { return errFull }})
	if err != nil {
		t.Fatal(err)
	}
	defer f.close()
	if n, err := f.Write(make([]byte, 2*fileBufferBytes)); n != 0 || !errors.Is(err, errFull) {
		t.Errorf("wrote %d bytes: %v", n, err)
	}
}
