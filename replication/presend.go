package replication

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
)

// To avoid head-of-line blocking, a long argument may be pre-sent: it travels ahead of its effect in flow-controlled
// chunks, interleaved with other effects. The replica collects it in its final memory, and the effect refers to it by
// ID. Pre-sent values are part of the stream, so they survive a reconnect but not a reset. If the value is lost, the
// effect carries the argument itself.

const (
	// PreSendMin is the minimum size of a pre-sent value in bytes.
	ParcelFrom = lendFrom
	// preSendChunk is the chunk size in bytes. Small chunks rarely span two reads, which saves reassembly.
	parcelPiece = 16 << 10
	// preSendBurst limits the bytes of consecutive chunks before other effects get a turn.
	parcelTurn = 256 << 10
	// preSendWindow is the number of unacknowledged bytes at which pre-sending pauses.
	parcelWindow = 2 << 20
	// maxPreSent limits the concurrent pre-sent values of a stream.
	maxParcels = 8
	// preSendHeader is the size of a chunk's prefix: the value's ID and size.
	parcelHead = 16
	parcelName = 8
)

// PreSent is a long argument that is sent to a replica ahead of its effect.
type Parcel struct {
	bytes  []byte
	number uint64
	have   int    // bytes available so far
	sent   int    // bytes already in the stream
	used   bool   // an effect refers to the value
	then   func() // called once the value is fully sent or lost
}

// preSendQueue holds a Sender's pre-sent values. The Sender's mutex guards it.
type parcels struct {
	list   []*Parcel
	last   uint64
	piece  uint64 // end offset of the last chunk
	turn   int
	follow []func() // due, because their values are fully sent or lost
}

// PreSend starts sending p, of which have bytes are available (see ExtendPreSent). It returns nil if the stream cannot
// pre-send now. Otherwise, PreSendCallbacks returns onDone once p is fully sent or lost, and the caller must call
// EndPreSent after appending or abandoning the effect. p must not change before one of the two.
func (s *Sender) Carry(slot uint16, p []byte, have int, then func()) *Parcel {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.slots.at(slot)
	if c == nil || !c.state.attached() || s.mu.conn != connStream || s.mu.broken != nil || len(s.mu.parcels.list) >= maxParcels {
		return nil
	}
	s.mu.parcels.last++
	a := &Parcel{bytes: p, have: have, number: s.mu.parcels.last, then: then}
	s.mu.parcels.list = append(s.mu.parcels.list, a)
	return a
}

// ExtendPreSent records that the first have bytes of a value are available.
func (s *Sender) More(a *Parcel, have int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a.have = have
}

// PreSending reports whether a pre-sent value has available bytes that are not in the stream yet.
func (s *Sender) Carries() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.mu.parcels.list, func(a *Parcel) bool { return a.sent < a.have })
}

// PreSendCallbacks returns and clears the callbacks of values that are fully sent or lost. Run them without a lock.
func (s *Sender) Carried() (then []func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	then, s.mu.parcels.follow = s.mu.parcels.follow, nil
	return then
}

// EndPreSent releases a value that no further effect will use.
func (s *Sender) Arrived(a *Parcel) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.mu.parcels.list, a); i >= 0 {
		s.dropParcel(i)
	}
}

// dropPreSent removes a value, and tells the replica to discard it.
func (s *Sender) dropParcel(i int) {
	a := s.mu.parcels.list[i]
	s.mu.parcels.list = slices.Delete(s.mu.parcels.list, i, i+1)
	if a.sent > 0 {
		s.control(frameParcelEnd, 0, a.number)
	}
	s.carried(a)
}

func (s *Sender) carried(a *Parcel) {
	if a.then != nil {
		s.mu.parcels.follow = append(s.mu.parcels.follow, a.then)
		a.then = nil
	}
}

// resetPreSent drops all values when the stream is reset. The replica drops them too.
func (s *Sender) loseParcels() {
	for _, a := range s.mu.parcels.list {
		s.carried(a)
	}
	s.mu.parcels.list = nil
}

// AbortPreSends drops the incompletely sent values, so that their writes do not wait for a lost connection.
func (s *Sender) LoseParcels() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := len(s.mu.parcels.list) - 1; i >= 0; i-- {
		if a := s.mu.parcels.list[i]; a.sent < len(a.bytes) {
			s.dropParcel(i)
		}
	}
}

// pumpPreSent appends chunks as the window allows. One burst may always be in flight, so writes cannot starve it.
func (s *Sender) carry() {
	q := &s.mu.parcels
	if len(q.list) == 0 || s.mu.conn != connStream || s.mu.broken != nil || s.mu.buf.len() >= s.opt.Buffer/2 {
		return
	}
	for range q.list {
		if s.mu.buf.end-s.mu.sent >= parcelTurn || s.mu.buf.len() >= parcelWindow && s.acked() < q.piece {
			return
		}
		q.turn = (q.turn + 1) % len(q.list)
		if a := q.list[q.turn]; a.sent < a.have && (a.have-a.sent >= parcelTurn || a.have == len(a.bytes)) {
			for end := min(a.have, a.sent+parcelTurn); a.sent < end; {
				s.carryPiece(a, end)
			}
		}
	}
}

// sendChunk appends a value's next chunk, up to the byte index end at most.
func (s *Sender) carryPiece(a *Parcel, end int) {
	p := a.bytes[a.sent:min(end, a.sent+parcelPiece)]
	var head [headerSize + parcelHead]byte
	out := appendHeader(head[:0], uint32(parcelHead+len(p)), frameParcel, 0, 0)
	out = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(out, a.number), uint64(len(a.bytes)))
	s.put(out)
	s.put(p) // copy, because the bytes may later belong to a key, and change
	s.mu.parcels.piece = s.mu.buf.end
	if a.sent += len(p); a.sent == len(a.bytes) {
		s.carried(a)
	}
}

// referToPreSent replaces rest, the last effect's last argument, by its ID if it was pre-sent.
func (s *Sender) name(effects, rest []byte) ([]byte, []byte) {
	if len(rest) < ParcelFrom {
		return effects, rest
	}
	i := slices.IndexFunc(s.mu.parcels.list, func(a *Parcel) bool {
		return !a.used && a.sent == len(a.bytes) && len(rest) == len(a.bytes) && &rest[0] == &a.bytes[0]
	})
	if i < 0 {
		return effects, rest
	}
	a := s.mu.parcels.list[i]
	a.used = true
	out, last := slices.Clone(effects), 0
	for last+FrameSize(out[last:]) <= len(out) {
		last += FrameSize(out[last:])
	}
	binary.LittleEndian.PutUint32(out[last:], uint32(len(out)-last-headerSize+parcelName))
	out[last+5] |= infoParcel
	return binary.LittleEndian.AppendUint64(out, a.number), nil
}

// ValueBuffer is memory on a replica that receives a pre-sent value.
type Place interface {
	// Bytes returns the buffer. The keyspace may take it over when it is an effect's last argument.
	Bytes() []byte
	// SetFilled records how many bytes have been written. Only those count as used memory.
	SetWritten(n int)
	// Discard frees the buffer, unless the keyspace has taken it over.
	Discard()
}

// incomingValue is a pre-sent value on the replica.
type arriving struct {
	place Place
	bytes []byte
	n     int // bytes received
}

func (r *Receiver) piece(body []byte) error {
	in := r.in
	id, size := number(body, 0), number(body, 1)
	p := in.mu.parcels[id]
	switch body = body[parcelHead:]; {
	case size > MaxEffect:
		return fmt.Errorf("%w: a pre-sent value of %d bytes", ErrFrame, size)
	case p == nil && len(in.mu.parcels) >= maxParcels:
		return fmt.Errorf("%w: more than %d pre-sent values", ErrFrame, maxParcels)
	case p == nil:
		place := r.opt.Target.Place(int(size))
		p = &arriving{place: place, bytes: place.Bytes()}
		if in.mu.parcels == nil {
			in.mu.parcels = map[uint64]*arriving{}
		}
		in.mu.parcels[id] = p
	}
	if uint64(len(p.bytes)) != size || len(body) > len(p.bytes)-p.n {
		return fmt.Errorf("%w: %d bytes behind %d of a pre-sent value of %d", ErrFrame, len(body), p.n, len(p.bytes))
	}
	p.n += copy(p.bytes[p.n:], body)
	p.place.SetWritten(p.n)
	return nil
}

func (in *incoming) endParcel(id uint64) {
	if p := in.mu.parcels[id]; p != nil {
		p.place.Discard()
		delete(in.mu.parcels, id)
	}
}

// dropOrphanedPreSent frees the pre-sent values of a disconnected sender that has lost all its slots. It also forgets
// the stream, so that the sender starts a new one if it returns.
func (in *incoming) leaveParcels() {
	if len(in.mu.parcels) > 0 && !in.mu.open && in.mu.m != nil &&
		!slices.ContainsFunc(in.mu.m.Slots[:], func(s ring.Slot) bool { return s.Primary == in.mu.at }) {
		in.forget()
	}
}

// preSentValue returns the argument that an effect refers to.
func (in *incoming) parcel(id uint64, size uint64) ([]byte, error) {
	p := in.mu.parcels[id]
	if p == nil || p.n != len(p.bytes) || uint64(p.n) != size {
		return nil, fmt.Errorf("%w: an effect names pre-sent value %d of %d bytes, which is not there", ErrOrder, id, size)
	}
	return p.bytes, nil
}

// inlinePreSent returns a copy of a validated group with its pre-sent value inlined, or nil if it uses none. A buffered
// group needs this, because the value may be discarded before the group is applied.
func (in *incoming) unpack(run []byte) []byte {
	last := 0
	for last+FrameSize(run[last:]) < len(run) {
		last += FrameSize(run[last:])
	}
	if run[last+5]&infoParcel == 0 {
		return nil
	}
	run, name := run[:len(run)-parcelName], run[len(run)-parcelName:]
	arg := in.mu.parcels[number(name, 0)].bytes
	out := longcopy.Append(append(longcopy.Room(len(run)+len(arg)), run...), arg)
	out[last+5] &^= infoParcel
	binary.LittleEndian.PutUint32(out[last:], uint32(len(out)-last-headerSize))
	return out
}

// ReceivingLong reports whether rest starts a long frame, or a pre-sent value is incomplete.
func (r *Receiver) TakesLong(rest []byte) bool {
	if r.in == nil {
		return false
	}
	if r.Lacks(rest)-len(rest) >= parcelTurn/2 {
		return true
	}
	r.in.mu.Lock()
	defer r.in.mu.Unlock()
	for _, p := range r.in.mu.parcels {
		if p.n < len(p.bytes) {
			return true
		}
	}
	return false
}
