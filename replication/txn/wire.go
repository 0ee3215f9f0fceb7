package txn

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// ErrWire is wrapped by all decoding errors.
var ErrWire = errors.New("txn: malformed message")

// Flags of a message.
const (
	wireWait  = 1 << iota
	wireTxn   // a Txn follows
	wireNamed // the Txn is the last one sent on this connection
)

// AppendMessage encodes m without From and To, which the connection implies. lastTxn, which may be nil, is the last
// descriptor sent on the connection. It is not repeated, because it may list thousands of slots.
func AppendMessage(dst []byte, m *Message, named *Txn) []byte {
	flags := byte(0)
	if m.Wait {
		flags |= wireWait
	}
	known := m.Txn != nil && named != nil && m.Txn.ID == named.ID
	switch {
	case known:
		flags |= wireNamed
	case m.Txn != nil:
		flags |= wireTxn
	}
	dst = append(dst, byte(m.Kind), flags, byte(m.Stand))
	dst = appendNumbers(dst, m.Epoch, m.ID.Origin, m.ID.Number, uint64(m.Slot), uint64(m.Step))
	dst = appendPlace(appendPlace(dst, m.By), m.Place)
	dst = m.Request.Append(dst)
	dst = appendBytes(appendBytes(appendBytes(dst, m.Reply), m.Command), m.Result)
	dst = appendNumbers(dst, uint64(len(m.Slots)))
	for _, slot := range m.Slots {
		dst = appendNumbers(dst, uint64(slot))
	}
	if m.Txn != nil && !known {
		dst = AppendTxn(dst, m.Txn)
	}
	return dst
}

// AppendTxn appends a transaction to dst.
func AppendTxn(dst []byte, t *Txn) []byte {
	dst = appendNumbers(dst, t.ID.Origin, t.ID.Number, uint64(len(t.Places)))
	for _, p := range t.Places {
		dst = appendPlace(dst, p)
	}
	return appendBytes(t.Request.Append(dst), t.Reply)
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func appendPlace(dst []byte, p Place) []byte {
	return appendNumbers(dst, uint64(p.Slot), p.Term, p.Grant)
}

func appendBytes(dst, b []byte) []byte { return longcopy.Append(appendNumbers(dst, uint64(len(b))), b) }

// decoder reads consecutive values. After an error, it returns zero values.
type wire struct {
	p   []byte
	err error
}

func (w *wire) fail(format string, args ...any) {
	if w.err == nil {
		w.err = fmt.Errorf("%w: "+format, append([]any{ErrWire}, args...)...)
	}
	w.p = nil
}

func (w *wire) byte() byte {
	if len(w.p) == 0 {
		w.fail("truncated")
		return 0
	}
	b := w.p[0]
	w.p = w.p[1:]
	return b
}

func (w *wire) number() uint64 {
	if len(w.p) > 0 && w.p[0] < 0x80 { // most numbers of a message are 0
		return uint64(w.byte())
	}
	n, size := binary.Uvarint(w.p)
	if size <= 0 {
		w.fail("truncated number")
		return 0
	}
	w.p = w.p[size:]
	return n
}

func (w *wire) slot() uint16 {
	n := w.number()
	if n >= ring.Slots {
		w.fail("slot %d", n)
		return 0
	}
	return uint16(n)
}

// count reads an item count, and checks that the input can hold that many items of at least size bytes.
func (w *wire) count(size int) int {
	n := w.number()
	if n > uint64(len(w.p)/size) {
		w.fail("%d items in %d bytes", n, len(w.p))
		return 0
	}
	return int(n)
}

// bytes reads a length-prefixed slice, which aliases the input.
func (w *wire) bytes() []byte {
	n := w.count(1)
	b := w.p[:n:n]
	w.p = w.p[n:]
	return b
}

func (w *wire) place() Place { return Place{w.slot(), w.number(), w.number()} }

// request reads a write ID, which may be zero.
func (w *wire) request() writeid.ID {
	if len(w.p) < writeid.Size {
		w.fail("truncated write ID")
		return writeid.ID{}
	}
	id, rest, ok := writeid.Parse(w.p)
	if !ok && id != (writeid.ID{}) {
		w.fail("invalid write ID")
		return writeid.ID{}
	}
	w.p = rest
	return id
}

func (w *wire) txn() *Txn {
	id := ID{w.number(), w.number()}
	const least = 3 // minimum bytes per lock
	n := w.count(least)
	if n == 0 || n > ring.Slots {
		w.fail("%d slots", n)
		n = 0
	}
	t := newTxn(id, n)
	for i := range t.Places {
		t.Places[i] = w.place()
		// The slots after the coordinator's must ascend, which rules out duplicates.
		if p := t.Places[i].Slot; i > 0 && p == t.Places[0].Slot || i > 1 && p <= t.Places[i-1].Slot {
			w.fail("slot %d is out of order", p)
		}
	}
	t.Request, t.Reply = w.request(), w.bytes()
	return t
}

// ParseTxn decodes the descriptor at the start of p. Its Reply aliases p.
func ParseTxn(p []byte) (t *Txn, rest []byte, err error) {
	w := wire{p: p}
	t = w.txn()
	return t, w.p, w.err
}

// ParseMessage decodes a message, whose byte slices alias p. lastTxn is the last descriptor read on the connection.
func ParseMessage(p []byte, named *Txn) (Message, error) {
	w := wire{p: p}
	m := Message{Kind: MessageKind(w.byte())}
	flags := w.byte()
	m.Wait, m.Stand = flags&wireWait != 0, Stand(w.byte())
	if m.Kind > Answer || m.Stand > Everyone || flags&^(wireWait|wireTxn|wireNamed) != 0 {
		w.fail("kind %d, flags %#x, state %d", m.Kind, flags, m.Stand)
	}
	m.Epoch, m.ID, m.Slot, m.Step = w.number(), ID{w.number(), w.number()}, w.slot(), int(w.number()&(1<<31-1))
	m.By, m.Place, m.Request = w.place(), w.place(), w.request()
	m.Reply, m.Command, m.Result = w.bytes(), w.bytes(), w.bytes()
	if n := w.count(1); n > 0 {
		m.Slots = make([]uint16, n)
	}
	for i := range m.Slots {
		m.Slots[i] = w.slot()
	}
	switch known := flags&wireNamed != 0; {
	case flags&wireTxn != 0 && !known:
		m.Txn = w.txn()
	case known && (named == nil || flags&wireTxn != 0):
		w.fail("reference to an unknown transaction")
	case known:
		m.Txn = named
	}
	switch {
	case w.err != nil:
	case len(w.p) > 0:
		w.fail("%d trailing bytes", len(w.p))
	case !m.makesSense():
		w.fail("missing field")
	}
	return m, w.err
}
