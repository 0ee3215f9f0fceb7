package rdbfile

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// compressedFiles returns contents as Valkey compresses them with LZ4, and with Zstandard.
func compressedFiles(t testing.TB, contents string) []string {
	withLZ4, withZstd := bytes.NewBufferString(lz4Envelope), bytes.NewBufferString(zstdEnvelope)
	z, err := zstd.NewWriter(withZstd, zstd.WithEncoderConcurrency(1))
	l := lz4.NewWriter(withLZ4)
	err = errors.Join(err, l.Apply(lz4.BlockSizeOption(lz4.Block64Kb)))
	for _, w := range []io.WriteCloser{l, z} {
		_, writeErr := io.WriteString(w, contents)
		err = errors.Join(err, writeErr, w.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	return []string{withLZ4.String(), withZstd.String()}
}

func readCompressed(data string, freeOutput int64) ([]Entry, error) {
	r, err := decompress(bufio.NewReader(strings.NewReader(data)), freeOutput)
	if err != nil {
		return nil, err
	}
	return readAll(NewReader(bufio.NewReader(r)))
}

// unsignedFile has no checksum of its own, like the contents of a compressed file.
const unsignedFile = "VALKEY081" + aKey + "\xff\x00\x00\x00\x00\x00\x00\x00\x00"

func TestCompressedFiles(t *testing.T) {
	for _, data := range compressedFiles(t, unsignedFile) {
		if entries, err := readCompressed(data, 0); err != nil || len(entries) != 1 {
			t.Errorf("%q: %v, %v", data, entries, err)
		}
		for end := range len(data) {
			if _, err := readCompressed(data[:end], 0); err == nil {
				t.Errorf("%q is accepted with %d of %d bytes", data, end, len(data))
			}
		}
		if _, err := readCompressed(strings.Replace(data, "\x01v", "\x01w", 1), 0); err == nil {
			t.Errorf("%q is accepted with another value", data)
		}
	}
	if _, err := readCompressed("VCS\x01\x03\x00\x01", 0); !errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), "codec 3") {
		t.Errorf("an unknown codec: %v", err)
	}
}

func TestZstdLimits(t *testing.T) {
	const size = 1 << 20
	data := compressedFiles(t, valkeyFile("\x00\x01k"+length(size)+strings.Repeat("\x00", size)))[1]
	if _, err := readCompressed(data, 0); !errors.Is(err, errExpansion) {
		t.Errorf("beyond the limit: %v", err)
	}
	if _, err := readCompressed(data, size); err != nil {
		t.Errorf("within the limit: %v", err)
	}
	const windowOf1GB = "\x28\xb5\x2f\xfd\x00\xa0\x01\x00\x00"
	if _, err := readCompressed(zstdEnvelope+windowOf1GB, 0); !errors.Is(err, zstd.ErrWindowSizeExceeded) {
		t.Errorf("a huge window: %v", err)
	}
}

func FuzzDecompress(f *testing.F) {
	const blockBytes = 128 << 10
	for _, data := range compressedFiles(f, unsignedFile) {
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data string) {
		r, err := decompress(bufio.NewReader(strings.NewReader(data)), 0)
		if err != nil {
			return
		}
		if n, _ := io.Copy(io.Discard, r); n > int64(maxExpansion*len(data)+blockBytes) {
			t.Fatalf("%d bytes became %d", len(data), n)
		}
	})
}
