// Package trace reads and generates the sequences of reads that bench replays against a cache.
package trace

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"math"
	"math/rand/v2"
	"strconv"
)

// Limits of a trace.
const (
	MaxRequests = 20_000_000 // a request takes 8 bytes of memory, and a key about 30 while the file is read
	MaxLine     = 4 << 10    // bytes, with the line ending
	MaxValue    = 1 << 20    // bytes
)

// Request is a read of one key. Keys are numbered from 0.
type Request struct {
	Key   uint32
	Bytes uint32 // size of the value; 0 = not given
}

// Read parses lines of `KEY` or `KEY BYTES`, as text or compressed with gzip. It stops after limit requests. With a
// limit of 0 it reads all, and fails if there are more than MaxRequests.
func Read(r io.Reader, limit int) ([]Request, error) { return read(r, limit, MaxRequests) }

func read(r io.Reader, limit, maxLines int) ([]Request, error) {
	text, err := decompress(r)
	if err != nil {
		return nil, err
	}
	var requests []Request
	numbers := map[uint64]uint32{} // by the key's hash, so that long keys take no more memory
	hash := fnv.New64a()
	lines := bufio.NewReaderSize(text, MaxLine)
	for n, last := 1, false; !last && (limit == 0 || len(requests) < limit); n++ {
		line, err := lines.ReadSlice('\n')
		switch last = errors.Is(err, io.EOF); {
		case errors.Is(err, bufio.ErrBufferFull):
			return nil, fmt.Errorf("line %d is longer than %d bytes", n, MaxLine)
		case err != nil && !last:
			return nil, fmt.Errorf("line %d: %w", n, err)
		case n > maxLines && len(line) > 0:
			return nil, fmt.Errorf("more than %d lines", maxLines)
		}
		key, size, err := parseLine(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", n, err)
		}
		if key == nil {
			continue
		}
		hash.Reset()
		hash.Write(key)
		number, seen := numbers[hash.Sum64()]
		if !seen {
			number = uint32(len(numbers))
			numbers[hash.Sum64()] = number
		}
		requests = append(requests, Request{number, size})
	}
	if len(requests) == 0 {
		return nil, errors.New("no requests")
	}
	return requests, nil
}

// decompress returns the text of r, which is gzip if it starts with gzip's magic number.
func decompress(r io.Reader) (io.Reader, error) {
	in := bufio.NewReaderSize(r, MaxLine)
	magic, err := in.Peek(2)
	switch {
	case err != nil && !errors.Is(err, io.EOF):
		return nil, err
	case string(magic) != "\x1f\x8b":
		return in, nil
	}
	text, err := gzip.NewReader(in)
	if err != nil {
		return nil, fmt.Errorf("invalid gzip data: %w", err)
	}
	return text, nil
}

// parseLine returns a nil key for a blank line.
func parseLine(line []byte) (key []byte, size uint32, err error) {
	if bytes.IndexByte(line, 0) >= 0 {
		return nil, 0, errors.New("binary data: a trace is text or gzip")
	}
	switch fields := bytes.Fields(line); len(fields) {
	case 0:
		return nil, 0, nil
	case 1:
		return fields[0], 0, nil
	case 2:
		n, err := strconv.ParseUint(string(fields[1]), 10, 32)
		if err != nil || n < 1 || n > MaxValue {
			return nil, 0, fmt.Errorf("the size %.40q is not 1 to %d bytes", fields[1], MaxValue)
		}
		return fields[0], uint32(n), nil
	default:
		return nil, 0, fmt.Errorf("%d fields, want KEY or KEY BYTES", len(fields))
	}
}

// FillSizes gives a size to each request without one. Sizes are log-normal, and depend only on the key and the seed.
// sigma is the standard deviation of their logarithm.
func FillSizes(requests []Request, median int, sigma float64, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 1))
	var sizes []uint32 // by key
	for i := range requests {
		r := &requests[i]
		for r.Bytes == 0 && int(r.Key) >= len(sizes) {
			size := math.Round(float64(median) * math.Exp(sigma*random.NormFloat64()))
			sizes = append(sizes, uint32(min(max(size, 1), MaxValue)))
		}
		if r.Bytes == 0 {
			r.Bytes = sizes[r.Key]
		}
	}
}

// WorkingSet returns the number of distinct keys, and the total bytes of their first values.
func WorkingSet(requests []Request) (keys int, size int64) {
	seen := map[uint32]bool{}
	for _, r := range requests {
		if !seen[r.Key] {
			seen[r.Key] = true
			size += int64(r.Bytes)
		}
	}
	return len(seen), size
}
