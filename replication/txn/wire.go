package txn

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// ErrWire says that bytes are no message, or no transaction.
var ErrWire = errors.New("txn: this is no message of a transaction")

// Flags of a message.
const (
	wireWait  = 1 << iota
	wireTxn   // a transaction is in it
	wireNamed // its transaction is the one that the reader knows already
)

// AppendMessage appends a message to dst. From and To are not in it: the connection says who speaks to whom. A transaction
// over thousands of slots is long, and so are the messages about it many. So the one that the reader has read last, named, is
// not repeated. It may be nil.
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

// wire reads values one after the other. After an error, all that follow are zero.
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
		w.fail("it is cut")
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
		w.fail("a number is cut")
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

// count reads how many things follow, of so many bytes at least.
func (w *wire) count(size int) int {
	n := w.number()
	if n > uint64(len(w.p)/size) {
		w.fail("%d things in %d bytes", n, len(w.p))
		return 0
	}
	return int(n)
}

// bytes returns a view of what is read.
func (w *wire) bytes() []byte {
	n := w.count(1)
	b := w.p[:n:n]
	w.p = w.p[n:]
	return b
}

func (w *wire) place() Place { return Place{w.slot(), w.number(), w.number()} }

// request reads the id of a request, which may be zero.
func (w *wire) request() writeid.ID {
	if len(w.p) < writeid.Size {
		w.fail("the id of a request is cut")
		return writeid.ID{}
	}
	id, rest, ok := writeid.Parse(w.p)
	if !ok && id != (writeid.ID{}) {
		w.fail("the id of a request makes no sense")
		return writeid.ID{}
	}
	w.p = rest
	return id
}

func (w *wire) txn() *Txn {
	id := ID{w.number(), w.number()}
	const least = 3 // bytes of a place
	n := w.count(least)
	if n == 0 || n > ring.Slots {
		w.fail("%d slots", n)
		n = 0
	}
	t := newTxn(id, n)
	for i := range t.Places {
		t.Places[i] = w.place()
		// The first is the home's. The others ascend, so each slot is there once.
		if p := t.Places[i].Slot; i > 0 && p == t.Places[0].Slot || i > 1 && p <= t.Places[i-1].Slot {
			w.fail("slot %d is in the wrong place", p)
		}
	}
	t.Request, t.Reply = w.request(), w.bytes()
	return t
}

// ParseTxn reads the transaction at the start of p. Its reply is a view of p.
func ParseTxn(p []byte) (t *Txn, rest []byte, err error) {
	w := wire{p: p}
	t = w.txn()
	return t, w.p, w.err
}

// ParseMessage reads a message, whose byte slices are views of p. named is the transaction of the last message that had one.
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
		w.fail("it is about a transaction that has no name")
	case known:
		m.Txn = named
	}
	switch {
	case w.err != nil:
	case len(w.p) > 0:
		w.fail("%d bytes follow it", len(w.p))
	case !m.makesSense():
		w.fail("it lacks something")
	}
	return m, w.err
}
