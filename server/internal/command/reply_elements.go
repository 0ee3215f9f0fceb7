package command

import (
	"bytes"

	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// What the replies of several collection types share.

// ReplyElement writes a collection element as a bulk string.
func (c *Ctx) ReplyElement(e store.Element) {
	switch {
	case e.IsInt:
		c.Out.BulkInt(e.Int)
	case c.random.active && len(e.Str) >= minDeferredLen:
		c.random.add(c, e.Str)
	default:
		c.Out.Bulk(e.Str)
	}
}

// BulkText returns the contents of an encoded bulk string.
func BulkText(reply []byte) []byte {
	return reply[bytes.IndexByte(reply, '\n')+1 : len(reply)-len("\r\n")]
}

// ReplyMembersHeader writes the array header for n members. In RESP2, scores or values double its length.
func ReplyMembersHeader(c *Ctx, n int, withScores bool) {
	if withScores && c.Out.Proto != 3 {
		n *= 2
	}
	c.Out.Array(n)
}

// ElementText returns e as bytes, without copying a string.
func ElementText(e store.Element) []byte {
	if e.IsInt {
		return e.Append(nil)
	}
	return e.Str
}
