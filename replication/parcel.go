package replication

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/internal/longcopy"
	"github.com/ringcache/ringcache/ring"
)

// Parcels.
//
// A long argument takes its time on the way, and the effects of everybody else would wait behind it. So it may travel ahead of its effect, as a parcel. The sender puts it
// into the stream in pieces, and the next one only when little is on its way: other effects pass between them. The replica gathers the pieces at the place
// where the argument is to stay. The effect follows when the whole parcel is in the stream, and only names it.
//
// Parcels are part of the stream. So they are there after a cut, as far as the replica has taken them, and are forgotten with the stream. Whoever sent one then sends the
// effect with its argument.

const (
	// ParcelFrom is the least length of a parcel in bytes.
	ParcelFrom = lendFrom
	// parcelPiece is the length of a piece in bytes. Short ones are seldom torn, and then need not be put together.
	parcelPiece = 16 << 10
	// parcelTurn is how many bytes of pieces follow each other at most, before other effects have their turn.
	parcelTurn = 256 << 10
	// parcelWindow is how many bytes may be without an acknowledgement when a piece is added.
	parcelWindow = 2 << 20
	// maxParcels is how many parcels a stream has at a time.
	maxParcels = 8
	// parcelHead is the length of what stands in front of a piece: the number and the length of its parcel.
	parcelHead = 16
	// parcelName is the length of what names a parcel in an effect: its number.
	parcelName = 8
)

// Parcel is a long argument that goes to a replica ahead of its effect.
type Parcel struct {
	bytes  []byte
	number uint64
	have   int    // bytes of it that have come, as far as the sender knows
	sent   int    // bytes of it that are in the stream
	used   bool   // an effect has named it
	then   func() // what follows once it is whole, or lost
}

// parcels are those of a Sender, under its lock.
type parcels struct {
	list   []*Parcel
	last   uint64 // the number of the last one
	piece  uint64 // offset behind the last piece
	turn   int
	follow []func() // of parcels that are whole, or lost
}

// Carry sends p ahead of an effect on a slot. Of its bytes, have are there, and [Sender.More] tells of the others. It returns nil where the stream has no use for that now. Otherwise, Carried
// answers then once the whole is in the stream, or is lost with it; and Arrived must follow when the effect has been appended, or never will be. Nobody may change p until one of the two.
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

// More says that so many bytes of a parcel are there now.
func (s *Sender) More(a *Parcel, have int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a.have = have
}

// Carries reports whether a parcel has bytes that are not in the stream yet.
func (s *Sender) Carries() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.mu.parcels.list, func(a *Parcel) bool { return a.sent < a.have })
}

// Carried answers what follows parcels that are whole, or lost, since the last call. It is to be called without a lock.
func (s *Sender) Carried() (then []func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	then, s.mu.parcels.follow = s.mu.parcels.follow, nil
	return then
}

// Arrived ends a parcel: no further effect names it.
func (s *Sender) Arrived(a *Parcel) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.mu.parcels.list, a); i >= 0 {
		s.dropParcel(i)
	}
}

// dropParcel has the replica forget a parcel.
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

// loseParcels forgets all parcels. The stream has ended, and the replica forgets them with it.
func (s *Sender) loseParcels() {
	for _, a := range s.mu.parcels.list {
		s.carried(a)
	}
	s.mu.parcels.list = nil
}

// LoseParcels has nobody wait any longer for parcels that are not whole: the connection is gone, for a moment or for good.
func (s *Sender) LoseParcels() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := len(s.mu.parcels.list) - 1; i >= 0; i-- {
		if a := s.mu.parcels.list[i]; a.sent < len(a.bytes) {
			s.dropParcel(i)
		}
	}
}

// carry puts the next piece of a parcel into the stream if that holds nobody up. If clients write without a pause, one piece may be on its way all the same.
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

// carryPiece puts a piece of a parcel into the stream, which ends there at the latest.
func (s *Sender) carryPiece(a *Parcel, end int) {
	p := a.bytes[a.sent:min(end, a.sent+parcelPiece)]
	var head [headerSize + parcelHead]byte
	out := appendHeader(head[:0], uint32(parcelHead+len(p)), frameParcel, 0, 0)
	out = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(out, a.number), uint64(len(a.bytes)))
	s.put(out)
	s.put(p) // a copy: once the parcel is whole, its bytes may be a key's, and change
	s.mu.parcels.piece = s.mu.buf.end
	if a.sent += len(p); a.sent == len(a.bytes) {
		s.carried(a)
	}
}

// name replaces the end of the last effect by the name of the parcel that has it, if there is one.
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

// Place is room for a long argument in the memory of a replica.
type Place interface {
	// Bytes is the room: as many bytes as were asked for. After an effect has had them as its last argument, they may be the keyspace's.
	Bytes() []byte
	// Came is told how many bytes have been written: only these take memory.
	Came(n int)
	// Discard gives back what the keyspace has not taken.
	Discard()
}

// arriving is a parcel at its replica.
type arriving struct {
	place Place
	bytes []byte
	n     int // that have come
}

// piece takes a piece of a parcel.
func (r *Receiver) piece(body []byte) error {
	in := r.in
	id, size := number(body, 0), number(body, 1)
	p := in.mu.parcels[id]
	switch body = body[parcelHead:]; {
	case size > MaxEffect:
		return fmt.Errorf("%w: a parcel of %d bytes", ErrFrame, size)
	case p == nil && len(in.mu.parcels) >= maxParcels:
		return fmt.Errorf("%w: more than %d parcels", ErrFrame, maxParcels)
	case p == nil:
		place := r.opt.Target.Place(int(size))
		p = &arriving{place: place, bytes: place.Bytes()}
		if in.mu.parcels == nil {
			in.mu.parcels = map[uint64]*arriving{}
		}
		in.mu.parcels[id] = p
	}
	if uint64(len(p.bytes)) != size || len(body) > len(p.bytes)-p.n {
		return fmt.Errorf("%w: %d bytes behind %d of a parcel of %d", ErrFrame, len(body), p.n, len(p.bytes))
	}
	p.n += copy(p.bytes[p.n:], body)
	p.place.Came(p.n)
	return nil
}

// endParcel forgets a parcel.
func (in *incoming) endParcel(id uint64) {
	if p := in.mu.parcels[id]; p != nil {
		p.place.Discard()
		delete(in.mu.parcels, id)
	}
}

// leaveParcels gives back what has come of parcels if nobody will send the rest: the sender is gone, and others are primary of its slots. It forgets the stream with them, so that the sender
// begins a new one if it comes back.
func (in *incoming) leaveParcels() {
	if len(in.mu.parcels) > 0 && !in.mu.open && in.mu.m != nil &&
		!slices.ContainsFunc(in.mu.m.Slots[:], func(s ring.Slot) bool { return s.Primary == in.mu.at }) {
		in.forget()
	}
}

// parcel answers the argument that an effect names.
func (in *incoming) parcel(id uint64, size uint64) ([]byte, error) {
	p := in.mu.parcels[id]
	if p == nil || p.n != len(p.bytes) || uint64(p.n) != size {
		return nil, fmt.Errorf("%w: an effect names parcel %d of %d bytes, which is not there", ErrOrder, id, size)
	}
	return p.bytes, nil
}

// unpack returns a copy of a run of effects with its long argument in it, or nil if the run names no parcel. It is for who keeps the run: the parcel may be forgotten
// before the run is applied. It has been checked that the parcel is there.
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

// TakesLong reports whether something long is arriving, of which rest is the beginning, or which has no end yet.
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
