package bloom

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/rdbmodule"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/rdb"
	"github.com/ringcache/ringcache/server/resp"
)

var table *command.Table

// UseTable lets TestMain supply the table, because package all imports this one.
func UseTable(t *command.Table) { table = t }

// node runs commands on a keyspace, and counts their effects.
type node struct {
	command.Node
	ctx          command.Ctx
	proto        uint8
	maxMemory    int64
	maxFootprint int64
	effects      int
	lastEffect   []byte
}

func newNode(tb testing.TB) *node {
	n := &node{proto: 2, maxFootprint: 1 << 40}
	ks := store.New(store.Options{Hash: xxhash.Sum64, Sink: n})
	tb.Cleanup(ks.Close)
	n.ctx = command.NewCtx(command.Env{KS: ks, Table: table, Node: n, SlotOf: func([]byte) uint16 { return 0 }})
	return n
}

func (n *node) Level() int          { return feature.Current }
func (n *node) MaxMemory() int64    { return n.maxMemory }
func (n *node) MaxFootprint() int64 { return n.maxFootprint }

func (n *node) Effect(_ uint16, _ int, args [][]byte) {
	n.effects, n.lastEffect = n.effects+1, bytes.Join(args, []byte(" "))
}

// words splits a line at spaces, unquotes the words that are quoted as in Go, and appends more.
func words(line string, more ...[]byte) (args [][]byte) {
	for word := range strings.FieldsSeq(line) {
		if text, err := strconv.Unquote(word); err == nil {
			word = text
		}
		args = append(args, []byte(word))
	}
	return append(args, more...)
}

// do returns the raw reply.
func (n *node) do(line string, more ...[]byte) string {
	args := words(line, more...)
	if errText := table.CheckError(args); errText != "" {
		return "-" + errText + "\r\n"
	}
	n.ctx.Load(command.Caller{Proto: n.proto}, nil, args, 0, nil)
	n.ctx.Execute(table.Lookup(args))
	return string(n.ctx.Out.B)
}

// lastBulk returns the string of a reply of DUMP or BF.SCANDUMP, or nil.
func lastBulk(reply string) []byte {
	b, _ := resp.ParseBulk([]byte(reply[max(0, strings.IndexByte(reply, '$')):]))
	return b
}

func numbers(n int) (items [][]byte) {
	for i := range n {
		items = append(items, strconv.AppendInt(nil, int64(i), 10))
	}
	return items
}

func smallParams() params {
	return params{bytes: 16, bits: 128, errorRate: 0.1, bitsPerItem: 4.8, hashes: 4, capacity: 3}
}

// firstChunk describes a filter with equal sub-filters.
func firstChunk(h header, p params) []byte {
	return append(h.appendTo(nil), bytes.Repeat(p.appendTo(nil), int(h.subFilters))...)
}

// payload is firstChunk for RESTORE. It writes at most 1 KB of each bitmap.
func payload(version int, h header, p params) []byte {
	w := rdbmodule.NewWriter(nil, rdbmodule.NewID("MBbloom--", version))
	for _, n := range []uint64{h.items, h.subFilters, h.options, h.expansion}[:2+version/2] {
		w.Uint(n)
	}
	for range h.subFilters {
		p.encode(w, make([]byte, min(p.bytes, 1<<10)))
	}
	return rdb.AppendFooter(w.End(), 0)
}
