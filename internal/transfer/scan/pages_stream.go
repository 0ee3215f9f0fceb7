package scan

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/server/rdb"
)

// stream lacks what no command reveals: the IDs that XADD IDMP remembers, and the order of XNACK's releases. Commands
// report times only as idle times, so those are off by up to a round trip.
func (p *pager) stream() {
	const idmpDefault = 100 // both seconds and IDs
	var length int64
	p.out = rdb.AppendType(p.out, rdb.TypeStreamListpacks5)
	p.counted(func() int {
		return p.byID(func(from, count string) []string { return []string{"XRANGE", p.key, from, "+", "COUNT", count} },
			func(entries []client.Value) int {
				length += int64(len(entries))
				p.node(entries)
				return 1
			})
	})
	info := fieldsOf(p.do("XINFO", "STREAM", p.key))
	p.number(length)
	p.id(info["last-generated-id"])
	p.id(info["recorded-first-entry-id"])
	p.id(info["max-deleted-entry-id"])
	p.number(info["entries-added"].Int)
	groups := p.do("XINFO", "GROUPS", p.key).Elems
	p.number(int64(len(groups)))
	for _, g := range groups {
		p.group(fieldsOf(g))
	}
	p.number(cmp.Or(info["idmp-duration"].Int, idmpDefault))
	p.number(cmp.Or(info["idmp-maxsize"].Int, idmpDefault))
	p.number(0) // producers
	p.number(info["iids-added"].Int)
	p.number(info["iids-duplicates"].Int)
}

func fieldsOf(reply client.Value) map[string]client.Value {
	fields := map[string]client.Value{}
	for pair := range slices.Chunk(reply.Elems, 2) {
		fields[pair[0].Str] = pair[len(pair)-1]
	}
	return fields
}

// byID pages through arrays that start with an ID, and returns the sum of write's results.
func (p *pager) byID(request func(from, count string) []string, write func([]client.Value) int) (n int) {
	const afterAll = "(18446744073709551615-18446744073709551615" // which servers refuse
	for from := "-"; from != afterAll; {
		page := p.page(func(count int) []string { return request(from, strconv.Itoa(count)) })
		if len(page) == 0 {
			break
		}
		if n += write(page); p.err == nil { // write has checked the arrays
			from = "(" + page[len(page)-1].Elems[0].Str
		}
	}
	return n
}

func (p *pager) parseID(id client.Value) (ms, seq uint64) {
	before, after, _ := strings.Cut(id.Str, "-")
	ms, msErr := strconv.ParseUint(before, 10, 64)
	seq, seqErr := strconv.ParseUint(after, 10, 64)
	p.err = cmp.Or(p.err, msErr, seqErr)
	return ms, seq
}

func (p *pager) id(id client.Value) {
	ms, seq := p.parseID(id)
	p.out = rdb.AppendLength(rdb.AppendLength(p.out, ms), seq)
}

func (p *pager) rawID(id client.Value) (ms, seq uint64) {
	ms, seq = p.parseID(id)
	p.out = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(p.out, ms), seq)
	return ms, seq
}

// node writes entries as one node, in which each entry has its own field names.
func (p *pager) node(entries []client.Value) {
	const idBytes, headerBytes, endMarker = 16, 6, 0xff
	p.number(idBytes)
	baseMs, baseSeq := p.rawID(p.tuple(entries[0].Elems, 2)[0])
	l := make(listpack, headerBytes).numbers(uint64(len(entries)), 0, 0, 0) // live, deleted, shared fields, end
	for _, entry := range entries {
		parts := p.tuple(entry.Elems, 2)
		ms, seq := p.parseID(parts[0])
		texts := uint64(len(parts[1].Elems))
		l = l.numbers(0, ms-baseMs, seq-baseSeq, texts/2) // the first is the flags
		for _, s := range parts[1].Elems {
			l = l.text(s.Str)
		}
		l = l.numbers(4 + texts)
	}
	l = append(l, endMarker)
	binary.LittleEndian.PutUint32(l, uint32(len(l)))
	binary.LittleEndian.PutUint16(l[4:], math.MaxUint16) // the elements are not counted
	p.number(int64(len(l)))
	p.out = append(p.out, l...)
}

type listpack []byte

func (l listpack) numbers(numbers ...uint64) listpack {
	const int64Tag = 0xf4
	for _, n := range numbers {
		if n <= math.MaxInt8 {
			l = append(l, byte(n), 1)
		} else {
			l = append(binary.LittleEndian.AppendUint64(append(l, int64Tag), n), 9)
		}
	}
	return l
}

func (l listpack) text(s string) listpack {
	const string32Tag = 0xf0
	start := len(l)
	l = append(binary.LittleEndian.AppendUint32(append(l, string32Tag), uint32(len(s))), s...)
	size := uint(len(l) - start) // it follows in groups of 7 bits
	for shift, mark := (bits.Len(size)-1)/7*7, byte(0); shift >= 0; shift, mark = shift-7, 0x80 {
		l = append(l, byte(size>>shift)&0x7f|mark)
	}
	return l
}

// now returns the server's time in Unix milliseconds, or the local one if TIME is refused.
func (p *pager) now() int64 {
	replies, err := p.conn.pipeline(p.ctx, p.db, []string{"TIME"})
	if p.err = cmp.Or(p.err, err); p.err != nil {
		return 0
	}
	return parseTime(replies[0], time.Now()).UnixMilli()
}

func (p *pager) group(info map[string]client.Value) {
	const never = -1 // as an idle time, an active time and a number of entries read
	name, read := info["name"].Str, info["entries-read"]
	if read.IsNull() {
		read.Int = never
	}
	p.text(name)
	p.id(info["last-delivered-id"])
	p.number(read.Int)
	p.pending(name, func(id client.Value, idle, deliveries, now int64) bool {
		p.rawID(id)
		p.out = rdb.AppendInt64(p.out, now-max(idle, 0))
		p.number(deliveries)
		return true
	})
	consumers, now := p.do("XINFO", "CONSUMERS", p.key, name).Elems, p.now()
	p.number(int64(len(consumers)))
	for _, consumer := range consumers {
		c := fieldsOf(consumer)
		active := c["inactive"].Int
		if active != never {
			active = now - active
		}
		p.text(c["name"].Str)
		p.out = rdb.AppendInt64(rdb.AppendInt64(p.out, now-c["idle"].Int), active)
		p.pending(name, func(id client.Value, _, _, _ int64) bool { p.rawID(id); return true }, c["name"].Str)
	}
	p.pending(name, func(id client.Value, idle, _, _ int64) bool {
		if idle == never { // released by XNACK
			p.rawID(id)
		}
		return idle == never
	})
}

// pending passes the pending entries of a group or one consumer to write, and counts those that it has written.
func (p *pager) pending(group string, write func(id client.Value, idle, deliveries, now int64) bool, consumer ...string) {
	request := func(from, count string) []string {
		return append([]string{"XPENDING", p.key, group, from, "+", count}, consumer...)
	}
	p.counted(func() int {
		return p.byID(request, func(page []client.Value) (n int) {
			now := p.now()
			for _, entry := range page {
				if f := p.tuple(entry.Elems, 4); write(f[0], f[2].Int, f[3].Int, now) {
					n++
				}
			}
			return n
		})
	})
}
