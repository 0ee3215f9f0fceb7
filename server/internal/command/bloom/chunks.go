package bloom

import (
	"errors"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// The first chunk of a filter has its header and all params. Each further chunk is a part of one bitmap. A chunk's
// iterator is firstIterator plus the bitmap bytes up to the chunk's end.
const (
	firstIterator = 1
	maxChunkBytes = 16 << 20
)

var (
	errOffset    = errors.New("invalid offset - no link found")
	errChunkSize = errors.New("invalid chunk - Too big for current filter")
)

// locate returns the range of f from an iterator to the end of its bitmap. It is empty if there is no such place.
func (f filter) locate(iterator int64) (from, to int) {
	offset := uint64(iterator) - firstIterator
	for _, s := range f.oldestFirst() {
		size := len(s.bitmap())
		if offset < uint64(size) {
			return s.start() + int(offset), s.start() + size
		}
		offset -= uint64(size)
	}
	return 0, 0
}

func (f filter) firstChunk() []byte {
	chunk := f.header().appendTo(nil)
	for _, s := range f.oldestFirst() {
		chunk = append(chunk, s.rawParams()...)
	}
	return chunk
}

// chunkAfter returns the next chunk, with at most limit bytes of a bitmap, and its iterator, which is 0 at the end.
func (f filter) chunkAfter(iterator int64, limit int) (chunk []byte, next int64) {
	if iterator == 0 {
		return f.firstChunk(), firstIterator
	}
	from, to := f.locate(iterator)
	if from == to {
		return nil, 0
	}
	chunk = f[from:min(to, from+limit)]
	return chunk, iterator + int64(len(chunk))
}

func scanDump(c *command.Ctx) {
	f := existing(c)
	if f == nil {
		return
	}
	iterator, ok := store.ParseInt(c.Args[2])
	if !ok {
		c.Out.Error("Second argument must be numeric")
		return
	}
	chunk, next := f.chunkAfter(iterator, maxChunkBytes)
	c.Out.Array(2)
	c.Out.Int(next)
	c.Out.Bulk(chunk)
}

func loadChunk(c *command.Ctx) {
	iterator, ok := store.ParseInt(c.Args[2])
	if !ok {
		c.Out.Error("ERR Second argument must be numeric")
		return
	}
	err := errNotFound
	v, ok := c.WriteValue(1)
	switch {
	case !ok:
		c.Out.Error(resp.ErrWrongType)
		return
	case v.Exists():
		err = loadBits(&v, iterator, c.Args[3])
	case iterator == firstIterator:
		err = loadFirst(c, &v, c.Args[3])
	}
	if !failed(c, err) {
		notify(c, &v)
		c.Out.OK()
	}
}

func loadFirst(c *command.Ctx, v *command.Value, chunk []byte) error {
	h, list, err := parseFirstChunk(chunk)
	if err != nil {
		return err
	}
	if err = checkSize(c, headerBytes+sizeOf(list)); err == nil {
		create(v, h, list...)
	}
	return err
}

func parseFirstChunk(chunk []byte) (h header, list []params, err error) {
	if len(chunk) < headerBytes {
		return h, nil, errBadData
	}
	if h = filter(chunk).header(); uint64(len(chunk)) != headerBytes+h.subFilters*paramsBytes {
		return h, nil, errBadData
	}
	if err := h.validate(); err != nil {
		return h, nil, err
	}
	var items uint64
	for raw := range slices.Chunk(chunk[headerBytes:], paramsBytes) {
		p := parseParams(raw)
		if err := p.validate(); err != nil {
			return h, nil, err
		}
		list, items = append(list, p), items+p.items
	}
	if items != h.items {
		return h, nil, errBadData
	}
	return h, list, nil
}

func loadBits(v *command.Value, iterator int64, chunk []byte) error {
	if iterator < max(firstIterator, int64(len(chunk))) {
		return errBadData
	}
	switch from, to := filter(v.Bytes()).locate(iterator - int64(len(chunk))); {
	case from == to:
		return errOffset
	case len(chunk) > to-from:
		return errChunkSize
	default:
		longcopy.Copy(v.Edit(from, from+len(chunk)), chunk)
		patchBits(v, iterator-int64(len(chunk)), chunk)
		return nil
	}
}
