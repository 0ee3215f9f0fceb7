package rdbfile

import (
	"bufio"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
)

// Since 9.2, Valkey can compress a whole file. An envelope then precedes one LZ4 or Zstandard frame. It has a magic,
// and a byte each for its version, the codec, reserved flags and the kind of contents.
const (
	gzipMagic     = "\x1f\x8b"
	envelopeMagic = "VCS"
	lz4Envelope   = envelopeMagic + "\x01\x01\x00\x01"
	zstdEnvelope  = envelopeMagic + "\x01\x02\x00\x01"
)

const (
	maxZstdWindow = 128 << 20 // bytes; also the default limit of the reference decoder

	// Zstandard output may exceed maxExpansion times the input by freeOutputBytes, which allows for some huge and
	// empty bitmaps. The formats of gzip and LZ4 cannot expand that much. Hash templates have the same limit.
	maxExpansion    = 2048
	freeOutputBytes = 8 << 30
)

var (
	errExpansion         = errors.New("the file expands beyond the limit; if it is trusted, unpack it with: tail -c +8 FILE | zstd -d")
	errTemplateExpansion = errors.New("the file's hash templates expand beyond the limit; if it is trusted, import from a running server with --method scan")
)

// HasMagic reports whether a file starts as the RDB files of Redis and Valkey do, be they compressed or not.
func HasMagic(f io.ReaderAt) bool {
	var start [len("VALKEY")]byte
	_, _ = f.ReadAt(start[:], 0) // a short or unreadable file has none
	return slices.ContainsFunc([]string{"REDIS", "VALKEY", envelopeMagic}, func(magic string) bool {
		return strings.HasPrefix(string(start[:]), magic)
	})
}

// Decompress returns the contents of a file that is plain, gzipped or compressed by Valkey. A compressed file's own
// checksum is verified at its end.
func Decompress(r *bufio.Reader) (io.Reader, error) { return decompress(r, freeOutputBytes) }

func decompress(r *bufio.Reader, freeOutput int64) (io.Reader, error) {
	peeked, err := r.Peek(len(lz4Envelope))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	start := string(peeked)
	switch {
	case strings.HasPrefix(start, gzipMagic):
		unzipped, err := gzip.NewReader(r)
		if err != nil {
			return nil, fmt.Errorf("the gzip header is truncated or corrupt: %w", err)
		}
		return unzipped, nil
	case !strings.HasPrefix(start, envelopeMagic):
		return r, nil
	case len(start) < len(lz4Envelope):
		return nil, ErrTruncated
	}
	_, _ = r.Discard(len(start)) // cannot fail: the bytes are buffered
	switch start {
	case lz4Envelope:
		return lz4.NewReader(r), nil
	case zstdEnvelope:
		in := &countingReader{r: r}
		// Without concurrency, the decoder starts no goroutine, and needs no Close.
		out, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(maxZstdWindow),
			zstd.WithDecoderMaxMemory(maxZstdWindow))
		return &boundedReader{in: in, out: countingReader{r: out}, free: freeOutput}, err
	}
	return nil, fmt.Errorf("%w: Valkey compression of version %d, codec %d, flags %d and kind %d; "+
		"save the file with rdbcompression yes, or import from the running server", ErrUnsupported, start[3], start[4], start[5], start[6])
}

type countingReader struct {
	r     io.Reader
	bytes int64
}

func (c *countingReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.bytes += int64(n)
	return n, err
}

// boundedReader limits the output of a decoder by its input.
type boundedReader struct {
	in   *countingReader
	out  countingReader
	free int64
}

func (b *boundedReader) Read(p []byte) (int, error) {
	if b.out.bytes > b.free+maxExpansion*b.in.bytes {
		return 0, errExpansion
	}
	return b.out.Read(p)
}
