package txn

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/ring"
)

// ErrWire is wrapped by all decoding errors.
var ErrWire = errors.New("malformed transaction message")

// Flags of a message.
const (
	wireWait     = 1 << iota
	wireTxn      // a Txn follows
	wireSameTxn  // the Txn is the last one sent on this connection
	wireSequence // a Sequence follows the flags and the status
	wireChannels

	wireTime = 0x80 // Time and Age precede the epoch
)

// AppendMessage encodes m without From and To, which the connection implies. lastTxn, which may be nil, is the last
// descriptor sent on the connection. It is not repeated, because it may list thousands of slots.
func AppendMessage(dst []byte, m *Message, lastTxn *Txn) []byte {
	flags := byte(0)
	if m.Wait {
		flags |= wireWait
	}
	if m.Channels {
		flags |= wireChannels
	}
	if m.Sequence != 0 {
		flags |= wireSequence
	}
	if m.Time != 0 || m.Age != 0 {
		flags |= wireTime
	}
	known := m.Txn != nil && lastTxn != nil && m.Txn.ID == lastTxn.ID
	switch {
	case known:
		flags |= wireSameTxn
	case m.Txn != nil:
		flags |= wireTxn
	}
	dst = append(dst, byte(m.Kind), flags, byte(m.Status))
	if m.Sequence != 0 {
		dst = appendNumbers(dst, m.Sequence)
	}
	if flags&wireTime != 0 {
		dst = appendNumbers(dst, uint64(m.Time), uint64(m.Age))
	}
	dst = appendNumbers(dst, m.Epoch, m.ID.Origin, m.ID.Number, uint64(m.Slot), uint64(m.Step))
	dst = appendLock(appendLock(dst, m.Source), m.Lock)
	dst = m.Request.Append(dst)
	dst = appendBytes(appendBytes(appendBytes(dst, m.Reply), m.Command), m.Result)
	dst = appendSlots(dst, m.Slots)
	if m.Txn != nil && !known {
		dst = AppendTxn(dst, m.Txn)
	}
	return dst
}

// AppendTxn appends a transaction to dst.
func AppendTxn(dst []byte, t *Txn) []byte {
	dst = appendNumbers(dst, t.ID.Origin, t.ID.Number, uint64(len(t.Locks)))
	for _, p := range t.Locks {
		dst = appendLock(dst, p)
	}
	return appendBytes(t.Request.Append(dst), t.Reply)
}

func appendNumbers(dst []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		dst = binary.AppendUvarint(dst, n)
	}
	return dst
}

func appendSlots(dst []byte, slots []uint16) []byte {
	dst = appendNumbers(dst, uint64(len(slots)))
	for _, slot := range slots {
		dst = appendNumbers(dst, uint64(slot))
	}
	return dst
}

func appendLock(dst []byte, p SlotLock) []byte {
	return appendNumbers(dst, uint64(p.Slot), p.Term, p.Grant)
}

func appendBytes(dst, b []byte) []byte { return longcopy.Append(appendNumbers(dst, uint64(len(b))), b) }

// decoder reads consecutive values. After an error, it returns zero values.
type decoder struct {
	p   []byte
	err error
}

func (d *decoder) fail(format string, args ...any) {
	if d.err == nil {
		d.err = fmt.Errorf("%w: "+format, append([]any{ErrWire}, args...)...)
	}
	d.p = nil
}

func (d *decoder) byte() byte {
	if len(d.p) == 0 {
		d.fail("truncated")
		return 0
	}
	b := d.p[0]
	d.p = d.p[1:]
	return b
}

func (d *decoder) number() uint64 {
	if len(d.p) > 0 && d.p[0] < 0x80 { // fast path: most numbers in a message are 0
		return uint64(d.byte())
	}
	n, size := binary.Uvarint(d.p)
	if size <= 0 {
		d.fail("truncated number")
		return 0
	}
	d.p = d.p[size:]
	return n
}

func (d *decoder) slot() uint16 {
	n := d.number()
	if n >= ring.Slots {
		d.fail("slot %d", n)
		return 0
	}
	return uint16(n)
}

func (d *decoder) appendSlots(list []uint16) []uint16 {
	n := d.count(1)
	list = slices.Grow(list, n)
	for range n {
		list = append(list, d.slot())
	}
	return list
}

// count reads an item count, and checks that the input can hold that many items of at least size bytes.
func (d *decoder) count(size int) int {
	n := d.number()
	if n > uint64(len(d.p)/size) {
		d.fail("%d items in %d bytes", n, len(d.p))
		return 0
	}
	return int(n)
}

// bytes reads a length-prefixed slice, which aliases the input.
func (d *decoder) bytes() []byte { return d.items(1) }

// items is bytes for a prefix that counts items of that size.
func (d *decoder) items(size int) []byte {
	n := d.count(size) * size
	b := d.p[:n:n]
	d.p = d.p[n:]
	return b
}

func (d *decoder) lock() SlotLock { return SlotLock{d.slot(), d.number(), d.number()} }

// request reads a write ID, which may be zero.
func (d *decoder) request() writeid.ID {
	if len(d.p) < writeid.Size {
		d.fail("truncated write ID")
		return writeid.ID{}
	}
	id, rest, ok := writeid.Parse(d.p)
	if !ok && id != (writeid.ID{}) {
		d.fail("invalid write ID")
		return writeid.ID{}
	}
	d.p = rest
	return id
}

func (d *decoder) txn() *Txn {
	id := ID{d.number(), d.number()}
	const least = 3 // minimum bytes per lock
	n := d.count(least)
	if n == 0 || n > ring.Slots {
		d.fail("%d slots", n)
		n = 0
	}
	t := newTxn(id, n)
	for i := range t.Locks {
		t.Locks[i] = d.lock()
		// The slots after the coordinator's must ascend, which rules out duplicates.
		p := t.Locks[i].Slot
		repeatsCoordinator := i > 0 && p == t.Locks[0].Slot
		ascends := i <= 1 || p > t.Locks[i-1].Slot
		if repeatsCoordinator || !ascends {
			d.fail("slot %d is out of order", p)
		}
	}
	// Slots and connections keep a descriptor, and a reply in the input would keep a buffer of any size with it.
	t.Request, t.Reply = d.request(), bytes.Clone(d.bytes())
	t.indexReplies()
	return t
}

// ParseTxn decodes the descriptor at the start of p. It does not alias p.
func ParseTxn(p []byte) (t *Txn, rest []byte, err error) {
	w := decoder{p: p}
	t = w.txn()
	return t, w.p, w.err
}

// ParseMessage decodes a message. Its byte slices alias p, but its descriptor does not. lastTxn is the last descriptor
// read on the connection.
func ParseMessage(p []byte, lastTxn *Txn) (Message, error) {
	w := decoder{p: p}
	m := Message{Kind: MessageKind(w.byte())}
	flags := w.byte()
	m.Wait, m.Channels, m.Status = flags&wireWait != 0, flags&wireChannels != 0, Status(w.byte())
	if m.Kind > MsgReserve || m.Status > AllSettled || flags&^(wireWait|wireTxn|wireSameTxn|wireSequence|wireChannels|wireTime) != 0 {
		w.fail("kind %d, flags %#x, state %d", m.Kind, flags, m.Status)
	}
	if flags&wireSequence != 0 {
		m.Sequence = w.number()
	}
	if flags&wireTime != 0 {
		m.Time, m.Age = int64(w.number()), int64(w.number())
	}
	m.Epoch, m.ID, m.Slot, m.Step = w.number(), ID{w.number(), w.number()}, w.slot(), int(w.number()&(1<<31-1))
	m.Source, m.Lock, m.Request = w.lock(), w.lock(), w.request()
	m.Reply, m.Command, m.Result = w.bytes(), w.bytes(), w.bytes()
	m.Slots = w.appendSlots(nil)
	switch known := flags&wireSameTxn != 0; {
	case flags&wireTxn != 0 && !known:
		m.Txn = w.txn()
	case known && (lastTxn == nil || flags&wireTxn != 0):
		w.fail("reference to an unknown transaction")
	case known:
		m.Txn = lastTxn
	}
	switch {
	case w.err != nil:
	case len(w.p) > 0:
		w.fail("%d trailing bytes", len(w.p))
	case !m.valid():
		w.fail("missing field")
	}
	return m, w.err
}
