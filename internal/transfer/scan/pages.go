package scan

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/spill"
	"github.com/ringcache/ringcache/internal/transfer"
	"github.com/ringcache/ringcache/server/rdb"
)

// A page has about pageBytes, and at most pageElements.
const (
	pageBytes    = 1 << 20
	pageElements = 2048
)

// pager builds the payload of a key from range commands, if the reply of DUMP is too large or unreadable. After its
// first error, all replies are empty.
type pager struct {
	ctx  context.Context
	conn *Conn
	db   int
	key  string
	buf  *spill.Buffer
	err  error

	out   []byte // the end of the payload, which is not in buf yet
	count int    // elements in the next page

	seen *elementSet // nil if the server's cursors return each element once
}

// readPages reads a large key of ringcache. It leaves buf empty if the key does not exist.
func readPages(ctx context.Context, c *Conn, db int, key string, buf *spill.Buffer) error {
	p := &pager{ctx: ctx, conn: c, db: db, key: key, buf: buf, count: 1}
	return p.read()
}

func (p *pager) read() error {
	const footerBytes = 10
	buf := p.buf
	buf.Reset()
	exists := p.value(p.do("TYPE", p.key).Str)
	p.flush()
	if p.err = cmp.Or(p.err, buf.Grow(footerBytes)); p.err != nil || !exists {
		buf.Reset()
		return p.err
	}
	buf.B = rdb.AppendFooter(buf.B, 0)
	return nil
}

func (p *pager) do(args ...string) (reply client.Value) {
	if p.err == nil {
		var replies []client.Value
		if replies, p.err = p.conn.pipeline(p.ctx, p.db, args); p.err == nil {
			reply, p.err = replies[0], replies[0].Err()
		}
	}
	return reply
}

// tuple returns the elements of an array that must have n of them.
func (p *pager) tuple(elems []client.Value, n int) []client.Value {
	if len(elems) != n {
		p.err = cmp.Or(p.err, client.ErrProtocol)
		return make([]client.Value, n)
	}
	return elems
}

// page runs a request for as many elements as the size of the previous page suggests.
func (p *pager) page(request func(count int) []string) []client.Value {
	p.count = max(1, min(2*p.count, pageElements, p.count*pageBytes/max(1, len(p.out))))
	if p.flush(); p.err != nil {
		return nil
	}
	reply := p.do(request(p.count)...)
	if tooLarge := errors.Is(p.err, client.ErrProtocol) || transfer.Refused(p.err); tooLarge && p.count > 1 {
		p.err, p.count = nil, 1
		reply = p.do(request(1)...)
	}
	return reply.Elems
}

func (p *pager) flush() { p.err, p.out = cmp.Or(p.err, p.buf.Append(p.out)), p.out[:0] }

func (p *pager) number(n int64) { p.out = rdb.AppendLength(p.out, uint64(n)) }

func (p *pager) text(s string) { p.out = append(rdb.AppendLength(p.out, uint64(len(s))), s...) }

// counted writes the count that body returns before the items that it writes.
func (p *pager) counted(body func() int) int {
	const length64 = "\x81\x00\x00\x00\x00\x00\x00\x00\x00"
	at := len(p.buf.B) + len(p.out) + 1
	p.out = append(p.out, length64...)
	n := body()
	if p.flush(); p.err == nil {
		binary.BigEndian.PutUint64(p.buf.B[at:], uint64(n))
	}
	return n
}

func (p *pager) value(typ string) (exists bool) {
	write := func(t rdb.Type, body func() int) bool {
		p.out = rdb.AppendType(p.out, t)
		return p.counted(body) > 0
	}
	switch typ {
	case "string": // GETRANGE gives the same reply for an empty string as for a deleted key
		return write(rdb.TypeString, p.bytes) || p.do("TYPE", p.key).Str == typ
	case "list":
		return write(rdb.TypeList, func() int { return p.byRank(p.members, "LRANGE") })
	case "zset":
		return write(rdb.TypeZset2, func() int { return p.byRank(p.scored, "ZRANGE", "WITHSCORES") })
	case "set":
		return write(rdb.TypeSet, func() int { return p.byCursor(p.members, "SSCAN", 1) })
	case "hash": // this type has absolute expiry times
		return write(rdb.TypeHashMetadataPreGA, func() int { return p.byCursor(p.fields, "HSCAN", 2) })
	case "stream":
		p.stream()
		return true
	case "none":
	default:
		p.err = cmp.Or[error](p.err, foreignTypeError(typ))
	}
	return false
}

func (p *pager) bytes() (n int) {
	for {
		part := p.do("GETRANGE", p.key, strconv.Itoa(n), strconv.Itoa(n+pageBytes-1)).Str
		p.out, n = append(p.out, part...), n+len(part)
		if p.flush(); len(part) < pageBytes {
			return n
		}
	}
}

func (p *pager) byRank(write func([]client.Value) int, verb string, options ...string) (n int) {
	for {
		page := p.page(func(count int) []string {
			return append([]string{verb, p.key, strconv.Itoa(n), strconv.Itoa(n + count - 1)}, options...)
		})
		if len(page) == 0 {
			return n
		}
		n += write(page)
	}
}

// byCursor pages through elements of width replies each.
func (p *pager) byCursor(write func([]client.Value) int, verb string, width int) (n int) {
	for cursor := "0"; ; {
		page := p.tuple(p.page(func(count int) []string { return []string{verb, p.key, cursor, "COUNT", strconv.Itoa(count)} }), 2)
		if n, cursor = n+write(p.seen.addNew(page[1].Elems, width)), page[0].Str; cursor == "0" || p.err != nil {
			return n
		}
	}
}

func (p *pager) members(page []client.Value) int {
	for _, member := range page {
		p.text(member.Str)
	}
	return len(page)
}

func (p *pager) scored(page []client.Value) int {
	for pair := range slices.Chunk(page, 2) {
		score, err := p.tuple(pair, 2)[1].Float64()
		p.text(pair[0].Str)
		p.out, p.err = rdb.AppendFloat64(p.out, score), cmp.Or(p.err, err)
	}
	return len(page) / 2
}

func (p *pager) fields(page []client.Value) (n int) {
	if len(page) == 0 {
		return 0
	}
	request := []string{"HPEXPIRETIME", p.key, "FIELDS", strconv.Itoa(len(page) / 2)}
	for pair := range slices.Chunk(page, 2) {
		request = append(request, pair[0].Str)
	}
	for i, expiry := range p.tuple(p.do(request...).Elems, len(page)/2) {
		if expiry.Int != noKey {
			p.number(max(expiry.Int, 0))
			p.members(page[2*i : 2*i+2])
			n++
		}
	}
	return n
}
