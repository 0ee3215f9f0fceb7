package list

import (
	"errors"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
)

// Kinds of the nodes of rdb.TypeListQuicklist2.
const (
	nodePlain  = 1
	nodePacked = 2
)

// Encode writes any list as a quicklist of listpacks, like Redis 7.0.
func (Type) Encode(dst []byte, it store.Item) []byte {
	l := store.ListOf(it)
	dst = beginList(dst, l.Chunks())
	l.EachChunk(func(p store.Packed) { dst = appendListNode(dst, p) })
	return dst
}

// EncodeExact equals Encode.
func (t Type) EncodeExact(dst []byte, it store.Item) []byte { return t.Encode(dst, it) }

// beginList appends the header of a quicklist.
func beginList(dst []byte, nodes int) []byte {
	return rdb.AppendLength(rdb.AppendType(dst, rdb.TypeListQuicklist2), uint64(nodes))
}

// appendListNode avoids a listpack that only some servers can read, if it has a single element.
func appendListNode(dst []byte, p store.Packed) []byte {
	if e := p.At(p.First()); store.IsBacklenAmbiguous(e.Str) && p.Len() == 1 {
		return rdb.AppendString(rdb.AppendLength(dst, nodePlain), e.Str)
	}
	return rdb.AppendString(rdb.AppendLength(dst, nodePacked), p)
}

var (
	errEmptyList = errors.New("empty list")
	errNode      = errors.New("unknown list node type")
)

// restored holds a list's elements as listpacks, which may alias the payload.
type restored []store.Packed

// Decode reads and validates a payload.
func (Type) Decode(code rdb.Type, r *rdb.Reader) (command.Restored, error) {
	n := 1
	if code != rdb.TypeListZiplist {
		var err error
		if n, err = r.Count(1); err != nil {
			return nil, err
		}
	}
	var list restored
	for range n {
		var err error
		if list, err = decodeNode(list, code, r); err != nil {
			return nil, err
		}
	}
	if len(list) == 0 {
		return nil, errEmptyList
	}
	return list, nil
}

// decodeNode decodes one node of the given RDB type, and appends its elements to list.
func decodeNode(list restored, code rdb.Type, r *rdb.Reader) (restored, error) {
	kind := uint64(nodePlain)
	if code == rdb.TypeListQuicklist2 {
		var err error
		if kind, err = r.Length(); err != nil {
			return nil, err
		}
		if kind != nodePlain && kind != nodePacked {
			return nil, errNode
		}
	}
	s, err := r.String(nil)
	if err != nil {
		return nil, err
	}
	switch {
	case kind == nodePacked:
		p, err := store.Check(s, len(s))
		if err == nil && !p.AtEnd(p.First()) { // like Redis, skip empty nodes
			list = append(list, p)
		}
		return list, err
	case code == rdb.TypeListZiplist || code == rdb.TypeListQuicklist:
		elements, err := rdb.Ziplist(s)
		for _, e := range elements {
			list = list.add(e)
		}
		return list, err
	}
	return list.add(s), nil
}

// restoredChunkBytes is the target size of the listpacks that add builds, in bytes.
const restoredChunkBytes = 4 << 10

func (list restored) add(elem []byte) restored {
	if n := len(list); n > 0 && len(list[n-1])+len(elem) <= restoredChunkBytes {
		list[n-1] = list[n-1].Append(elem)
		return list
	}
	return append(list, store.NewPacked(nil).Append(elem))
}

func (list restored) bytes() (n int) {
	for _, run := range list {
		n += len(run)
	}
	return n
}

func (list restored) Create(c *command.Ctx, r store.Ref, it store.Item, at int64, large bool) store.Item {
	l := c.KS.List(r, it, c.Now)
	if large {
		l.Grow()
	}
	for _, run := range list {
		l.Add(run)
	}
	return c.KS.SetExpire(r, l.Item(), at)
}

func (list restored) BlockBytes() int { return 2 * list.bytes() }

func (list restored) Build(c *command.Ctx, slot uint16) *command.BuiltValue {
	if !c.KS.IsLargeList(len(list), list.bytes()/2) { // halved to discount the listpack headers
		return nil
	}
	need := func(i int) int { return 2 * len(list[i]) }
	return command.BuildValue(c, slot, store.TypeList, len(list), need, func(to *store.Builder, i int) { to.AddChunk(list[i]) })
}
