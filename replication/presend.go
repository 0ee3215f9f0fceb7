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
//
// The replica keeps a prepare record, or the payload of a RESTORE, until a worker has applied it. Such a value is sent
// as "retained": the replica collects it on the heap, so that it outlives its ID without being copied.

const (
	// PreSendMin is the minimum size of a pre-sent value in bytes.
	PreSendMin = zeroCopyMin
	// preSendChunk is the chunk size in bytes. Small chunks rarely span two reads, which saves reassembly.
	preSendChunk = 16 << 10
	// preSendBurst limits the bytes of consecutive chunks before other effects get a turn.
	preSendBurst = 256 << 10
	// preSendWindow is the number of unacknowledged bytes at which pre-sending pauses.
	preSendWindow = 2 << 20
	// maxPreSent limits the concurrent pre-sent values of a stream.
	maxPreSent = 8
	// preSendHeader is the size of a chunk's prefix: the value's ID and size.
	preSendHeader = 16
	preSentIDSize = 8
	// infoRetained marks the chunks of a retained value.
	infoRetained = 1
)

// PreSent is a long argument that is sent to a replica ahead of its effect.
type PreSent struct {
	bytes  []byte
	number uint64
	have   int    // bytes available so far
	sent   int    // bytes already in the stream
	info   uint8  // of its chunks
	used   bool   // an effect refers to the value
	onDone func() // called once the value is fully sent or lost
}

// preSendQueue holds a Sender's pre-sent values. The Sender's mutex guards it.
type preSendQueue struct {
	list      []*PreSent
	lastID    uint64
	chunkEnd  uint64 // end offset of the last chunk
	turn      int
	callbacks []func() // onDone of the values that are fully sent or lost, not yet called
}

// PreSend starts sending p, of which have bytes are available (see ExtendPreSent). It returns nil if the stream cannot
// pre-send now. Otherwise, PreSendCallbacks returns onDone once p is fully sent or lost, and the caller must call
// EndPreSent after appending or abandoning the effect. p must not change before one of the two.
func (s *Sender) PreSend(slot uint16, p []byte, have int, onDone func()) *PreSent {
	return s.preSend(slot, &PreSent{bytes: p, have: have, onDone: onDone})
}

// PreSendRetained is PreSend for a retained value. The replica must support feature.OneRound.
func (s *Sender) PreSendRetained(slot uint16, p []byte, onDone func()) *PreSent {
	return s.preSend(slot, &PreSent{bytes: p, have: len(p), info: infoRetained, onDone: onDone})
}

func (s *Sender) preSend(slot uint16, a *PreSent) *PreSent {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.slots.at(slot)
	if c == nil || !c.state.attached() || s.mu.conn != connStream || s.mu.broken != nil || len(s.mu.preSent.list) >= maxPreSent {
		return nil
	}
	if s.onlyBacklog() { // the write would wait for the whole backlog, and so for the replica's disk
		return nil
	}
	s.mu.preSent.lastID++
	a.number = s.mu.preSent.lastID
	s.mu.preSent.list = append(s.mu.preSent.list, a)
	return a
}

// ExtendPreSent records that the first have bytes of a value are available.
func (s *Sender) ExtendPreSent(a *PreSent, have int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a.have = have
}

// PreSending reports whether a pre-sent value has available bytes that are not in the stream yet.
func (s *Sender) PreSending() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.mu.preSent.list, func(a *PreSent) bool { return a.sent < a.have })
}

// PreSendCallbacks returns and clears the callbacks of values that are fully sent or lost. Run them without a lock.
func (s *Sender) PreSendCallbacks() (onDone []func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	onDone, s.mu.preSent.callbacks = s.mu.preSent.callbacks, nil
	return onDone
}

// EndPreSent releases a value that no further effect will use.
func (s *Sender) EndPreSent(a *PreSent) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.mu.preSent.list, a); i >= 0 {
		s.dropPreSent(i)
	}
}

// dropPreSent removes a value, and tells the replica to discard it.
func (s *Sender) dropPreSent(i int) {
	a := s.mu.preSent.list[i]
	s.mu.preSent.list = slices.Delete(s.mu.preSent.list, i, i+1)
	if a.sent > 0 {
		s.control(framePreSentEnd, 0, a.number)
	}
	s.mu.preSent.queueCallback(a)
}

func (q *preSendQueue) queueCallback(a *PreSent) {
	if a.onDone != nil {
		q.callbacks = append(q.callbacks, a.onDone)
		a.onDone = nil
	}
}

// resetPreSent drops all values when the stream is reset. The replica drops them too.
func (s *Sender) resetPreSent() {
	for _, a := range s.mu.preSent.list {
		s.mu.preSent.queueCallback(a)
	}
	s.mu.preSent.list = nil
}

// AbortPreSends drops the incompletely sent values, so that their writes do not wait for a lost connection.
func (s *Sender) AbortPreSends() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := len(s.mu.preSent.list) - 1; i >= 0; i-- {
		if a := s.mu.preSent.list[i]; a.sent < len(a.bytes) {
			s.dropPreSent(i)
		}
	}
}

// pumpPreSent appends chunks as the window allows. One burst may always be in flight, so writes cannot starve it.
func (s *Sender) pumpPreSent() {
	q := &s.mu.preSent
	if len(q.list) == 0 || s.mu.conn != connStream || s.mu.broken != nil || s.mu.buf.len() >= s.opt.Buffer/2 {
		return
	}
	for range q.list {
		if s.mu.buf.end-s.mu.sent >= preSendBurst || s.mu.buf.len() >= preSendWindow && s.acked() < q.chunkEnd {
			return
		}
		q.turn = (q.turn + 1) % len(q.list)
		if a := q.list[q.turn]; a.sent < a.have && (a.have-a.sent >= preSendBurst || a.have == len(a.bytes)) {
			for end := min(a.have, a.sent+preSendBurst); a.sent < end; {
				s.sendChunk(a, end)
			}
		}
	}
}

// sendChunk appends a value's next chunk, up to the byte index end at most.
func (s *Sender) sendChunk(a *PreSent, end int) {
	p := a.bytes[a.sent:min(end, a.sent+preSendChunk)]
	var head [headerSize + preSendHeader]byte
	out := appendHeader(head[:0], uint32(preSendHeader+len(p)), framePreSent, a.info, 0)
	out = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(out, a.number), uint64(len(a.bytes)))
	s.put(out)
	s.put(p) // copy, because the bytes may later belong to a key, and change
	s.mu.preSent.chunkEnd = s.mu.buf.end
	if a.sent += len(p); a.sent == len(a.bytes) {
		s.mu.preSent.queueCallback(a)
	}
}

// usePreSent returns the ID under which the replica has all of p, or 0. Each value can be used once.
func (s *Sender) usePreSent(p []byte) (id uint64) {
	for _, a := range s.mu.preSent.list {
		if len(p) >= PreSendMin && !a.used && a.sent == len(a.bytes) && len(p) == len(a.bytes) && &p[0] == &a.bytes[0] {
			a.used = true
			return a.number
		}
	}
	return 0
}

// referToPreSent replaces rest, the last effect's last argument, by its ID if it was pre-sent.
func (s *Sender) referToPreSent(effects, rest []byte) ([]byte, []byte) {
	id := s.usePreSent(rest)
	if id == 0 {
		return effects, rest
	}
	out, last := slices.Clone(effects), 0
	for last+FrameSize(out[last:]) <= len(out) {
		last += FrameSize(out[last:])
	}
	binary.LittleEndian.PutUint32(out[last:], uint32(len(out)-last-headerSize+preSentIDSize))
	out[last+5] |= infoPreSent
	return binary.LittleEndian.AppendUint64(out, id), nil
}

// ValueBuffer is memory on a replica that receives a pre-sent value.
type ValueBuffer interface {
	// Bytes returns the buffer. The keyspace may take it over when it is an effect's last argument.
	Bytes() []byte
	// SetWritten must precede a write up to byte n. Only those bytes are kept, and count as used memory.
	SetWritten(n int)
	// Discard frees the buffer, unless the keyspace has taken it over.
	Discard()
}

// retainedBuffer is the ValueBuffer of a retained value. It never changes once it is full.
type retainedBuffer []byte

func (b retainedBuffer) Bytes() []byte { return b }
func (retainedBuffer) SetWritten(int)  {}
func (retainedBuffer) Discard()        {}

// incomingValue is a pre-sent value on the replica.
type incomingValue struct {
	buf   ValueBuffer
	bytes []byte
	n     int // bytes received
}

func (r *Receiver) handlePreSent(h header, body []byte) error {
	in := r.in
	id, size := number(body, 0), number(body, 1)
	p := in.mu.preSent[id]
	switch body = body[preSendHeader:]; {
	case size > MaxEffect:
		return fmt.Errorf("%w: a pre-sent value of %d bytes", ErrFrame, size)
	case p == nil && len(in.mu.preSent) >= maxPreSent:
		return fmt.Errorf("%w: more than %d pre-sent values", ErrFrame, maxPreSent)
	case p == nil:
		var buf ValueBuffer
		if h.info == infoRetained {
			buf = retainedBuffer(longcopy.Alloc(int(size))[:size])
		} else {
			buf = r.opt.Target.NewValueBuffer(int(size))
		}
		p = &incomingValue{buf: buf, bytes: buf.Bytes()}
		if in.mu.preSent == nil {
			in.mu.preSent = map[uint64]*incomingValue{}
		}
		in.mu.preSent[id] = p
	}
	if uint64(len(p.bytes)) != size || len(body) > len(p.bytes)-p.n {
		return fmt.Errorf("%w: %d bytes at offset %d of a pre-sent value of %d bytes", ErrFrame, len(body), p.n, len(p.bytes))
	}
	p.buf.SetWritten(p.n + len(body))
	p.n += copy(p.bytes[p.n:], body)
	return nil
}

func (in *incoming) discardPreSent(id uint64) {
	if p := in.mu.preSent[id]; p != nil {
		p.buf.Discard()
		delete(in.mu.preSent, id)
	}
}

// dropOrphanedPreSent frees the pre-sent values of a disconnected sender that has lost all its slots. It also forgets
// the stream, so that the sender starts a new one if it returns.
func (in *incoming) dropOrphanedPreSent() {
	if len(in.mu.preSent) > 0 && !in.mu.open && in.mu.m != nil &&
		!slices.ContainsFunc(in.mu.m.Slots[:], func(s ring.Slot) bool { return s.Primary == in.mu.at }) {
		in.forget()
	}
}

// preSentValue returns the bytes that an effect or a prepare record refers to.
func (in *incoming) preSentValue(id uint64, size uint64) (value []byte, retained bool, err error) {
	p := in.mu.preSent[id]
	if p == nil || p.n != len(p.bytes) || uint64(p.n) != size {
		return nil, false, fmt.Errorf("%w: an effect refers to missing pre-sent value %d of %d bytes", ErrOrder, id, size)
	}
	_, retained = p.buf.(retainedBuffer)
	return p.bytes, retained, nil
}

// splitPreSent returns a validated group as it would be without pre-sending: its start, and then its pre-sent value, if
// any. Whatever keeps a group needs that, because the value is discarded soon.
func (in *incoming) splitPreSent(group []byte) (start, value []byte) {
	last := 0
	for last+FrameSize(group[last:]) < len(group) {
		last += FrameSize(group[last:])
	}
	if group[last+5]&infoPreSent == 0 {
		return group, nil
	}
	end := len(group) - preSentIDSize
	start, value = longcopy.Append(nil, group[:end]), in.mu.preSent[number(group[end:], 0)].bytes
	start[last+5] &^= infoPreSent
	binary.LittleEndian.PutUint32(start[last:], uint32(len(start)+len(value)-last-headerSize))
	return start, value
}

// PreSentNeeds returns how much more memory the pre-sent values need until they are applied. A retained value is
// outside the keyspace, and is copied into it.
func (r *Receiver) PreSentNeeds() (bytes int) {
	if r.in == nil {
		return 0
	}
	r.in.mu.Lock()
	defer r.in.mu.Unlock()
	for _, p := range r.in.mu.preSent {
		if _, retained := p.buf.(retainedBuffer); retained {
			bytes += 2 * len(p.bytes)
		} else {
			bytes += len(p.bytes) - p.n
		}
	}
	return bytes
}

// ReceivingLong reports whether rest starts a long frame, or a pre-sent value is incomplete.
func (r *Receiver) ReceivingLong(rest []byte) bool {
	if r.in == nil {
		return false
	}
	if r.BytesNeeded(rest)-len(rest) >= preSendBurst/2 {
		return true
	}
	r.in.mu.Lock()
	defer r.in.mu.Unlock()
	for _, p := range r.in.mu.preSent {
		if p.n < len(p.bytes) {
			return true
		}
	}
	return false
}
