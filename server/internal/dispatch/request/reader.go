package request

import (
	"slices"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/resp"
)

// BusLimits are the parser limits for forwarded requests. The sending node has already applied the client's limits.
var BusLimits = resp.Limits{Bulk: bus.MaxPayload, Args: command.MaxLongReadArgs, Inline: resp.DefaultLimits.Inline, Buffer: bus.MaxPayload}

// Reader parses requests that were stored as bytes. Each event loop has one.
type Reader struct {
	table *command.Table
	rd    resp.Reader
	used  bool  // rd may refer to a request
	pos   []int // scratch: key positions
}

// NewReader returns a Reader that looks up commands in table.
func NewReader(table *command.Table) Reader {
	r := Reader{table: table}
	r.rd.SetLimits(BusLimits)
	return r
}

// Lookup returns the command table row for args, or nil.
func (r *Reader) Lookup(args [][]byte) *command.Row { return r.table.LookupInternal(args) }

// Parse parses exactly one request. The arguments alias raw, and are valid until the next call on r.
func (r *Reader) Parse(raw []byte) (args [][]byte, ok bool) {
	r.used = true
	r.rd.Feed(raw)
	args, _, err := r.rd.NextArgs()
	if err != nil || args == nil || r.rd.Buffered() != 0 {
		r.rd.Release()
		return nil, false
	}
	return args, true
}

// Release invalidates the last arguments. Without it, a long-lived Reader keeps the buffers of its requests alive.
func (r *Reader) Release() {
	if r.used {
		r.used = false
		r.rd.Release()
	}
}

// Parse returns the arguments of a stored request, or nil. It serves workers, and loops whose Reader is in use.
func Parse(raw []byte) [][]byte {
	r := NewReader(nil)
	args, _ := r.Parse(raw)
	return args
}

// Command is like Parse, and also returns the request's row. That is nil unless the command and its arity are valid.
func (r *Reader) Command(raw []byte) (*command.Row, [][]byte) {
	if args, ok := r.Parse(raw); ok {
		if row := r.Lookup(args); row != nil && row.ArityOK(len(args)) {
			return row, args
		}
	}
	return nil, nil
}

// Slots returns the slot of each key of a request, including duplicates.
func (r *Reader) Slots(raw []byte) []uint16 {
	if row, args := r.Command(raw); row != nil {
		return r.AppendSlots(nil, row, args)
	}
	return nil
}

// AppendSlots is Slots for a parsed request. It appends nothing if the keys are malformed.
func (r *Reader) AppendSlots(dst []uint16, row *command.Row, args [][]byte) []uint16 {
	var err error
	if r.pos, err = row.KeyPositions(args, r.pos[:0]); err != nil {
		return dst
	}
	dst = slices.Grow(dst, len(r.pos))
	for _, i := range r.pos {
		dst = append(dst, ring.SlotOf(args[i]))
	}
	return dst
}

// Has reports whether raw is a valid call of a command with that flag.
func (r *Reader) Has(raw []byte, flag command.Flag) bool {
	row, _ := r.Command(raw)
	return row != nil && row.Has(flag)
}

// CallsScripts reports whether req is a script, or a transaction that calls one.
func (r *Reader) CallsScripts(req *Request) bool { return r.table.CallsScripts(req.Row, req.Args) }

// CutID splits the write ID, if there is one, off the payload of a forwarded request.
func CutID(h *bus.Header, payload []byte) (id command.RequestID, rest []byte, ok bool) {
	if h.Flags&bus.FlagWriteID == 0 {
		return id, payload, true
	}
	r, rest, ok := writeid.Parse(payload)
	return command.RequestID{ID: r, Retry: h.Flags&bus.FlagRetry != 0}, rest, ok
}
