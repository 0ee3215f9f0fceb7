package request

import (
	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// BusLimits bound a request that came from a peer, which has applied its own client's limits.
var BusLimits = resp.Limits{Bulk: bus.MaxPayload, Args: resp.DefaultLimits.Args, Inline: resp.DefaultLimits.Inline, Buffer: bus.MaxPayload}

// Reader reads requests that were kept as bytes. A loop has one.
type Reader struct {
	table *command.Table
	rd    resp.Reader
	pos   []int // scratch: keys' positions
}

// NewReader is a reader of requests whose commands are in the table.
func NewReader(table *command.Table) Reader {
	r := Reader{table: table}
	r.rd.SetLimits(BusLimits)
	return r
}

// Lookup answers the row of a command, or nil.
func (r *Reader) Lookup(args [][]byte) *command.Row { return r.table.LookupInner(args) }

// Parse reads one whole request. What it answers holds until the next call of the reader, and as long as raw does.
func (r *Reader) Parse(raw []byte) (args [][]byte, ok bool) {
	r.rd.Feed(raw)
	cmd, ok, err := r.rd.Next()
	if err != nil || !ok || r.rd.Buffered() != 0 {
		r.rd.Release()
		return nil, false
	}
	return cmd.Args, true
}

// Slots answers the slots of a request's keys, each once for each key.
func (r *Reader) Slots(raw []byte) []uint16 {
	args, ok := r.Parse(raw)
	if !ok {
		return nil
	}
	row := r.table.LookupInner(args)
	if row == nil || !row.ArityOK(len(args)) {
		return nil
	}
	pos, err := row.KeyPositions(args, r.pos[:0])
	r.pos = pos
	if err != nil {
		return nil
	}
	slots := make([]uint16, len(pos))
	for i, p := range pos {
		slots[i] = ring.SlotOf(args[p])
	}
	return slots
}

// MayWait reports whether a command is a call of a row that may wait for a key.
func (r *Reader) MayWait(args [][]byte) bool {
	if len(args) == 0 {
		return false
	}
	row := r.table.LookupInner(args)
	return row != nil && row.ArityOK(len(args)) && row.Has(command.Blocking)
}

// CutID takes the id off the front of a request that another node has numbered.
func CutID(h *bus.Header, payload []byte) (id command.RequestID, rest []byte, ok bool) {
	if h.Flags&bus.FlagNumbered == 0 {
		return id, payload, true
	}
	r, rest, ok := writeid.Parse(payload)
	return command.RequestID{ID: r, Repeat: h.Flags&bus.FlagRepeat != 0}, rest, ok
}
