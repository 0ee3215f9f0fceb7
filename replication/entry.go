package replication

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// A transaction descriptor may list thousands of slots. So a stream sends it once, in a Txn frame, and the prepare
// records that follow refer to it.

const (
	// minTxn and maxTxn bound an encoded descriptor, in bytes.
	leastTxn = 3 + placeSize + writeid.Size + 1
	maxTxn   = 64 + ring.Slots*maxPlace + writeid.Size + MaxReply
	// A txn.SlotLock is encoded as three varints.
	placeSize, maxPlace = 3, 3 + 10 + 10

	infoHadPart = 0x10 // in an Outcome frame: see txn.Entry.Undo
)

// appendEntry encodes an entry without its effects, which must follow. lastTxn is the last descriptor in the stream.
func appendEntry(dst []byte, slot uint16, e *txn.Entry, named txn.ID) (out []byte, now txn.ID) {
	if e.Txn != nil && e.Txn.ID != named && (e.Kind == txn.Part || e.Kind == txn.Never && !e.Undo) {
		dst, named = appendNamedTxn(dst, e.Txn), e.Txn.ID
	}
	switch e.Kind {
	case txn.Part:
		dst = appendHeader(dst, uint32(len(e.Data)), framePart, 0, slot)
	case txn.Begun:
		dst = appendFrame(dst, frameBegun, 0, slot, e.Term)
	default:
		info := uint8(e.Kind)
		if e.Undo {
			info |= infoHadPart
		}
		dst = appendFrame(dst, frameOutcome, info, slot, e.Txn.ID.Origin, e.Txn.ID.Number)
	}
	return dst, named
}

// appendTxnFrame encodes a descriptor, omitting a reply longer than MaxReply.
func appendNamedTxn(dst []byte, t *txn.Txn) []byte {
	if len(t.Reply) > MaxReply {
		short := *t
		short.Reply = nil
		t = &short
	}
	start := len(dst)
	dst = txn.AppendTxn(appendHeader(dst, 0, frameTxn, 0, 0), t)
	return setSize(dst, start)
}

// AppendEntry sends a transaction entry if the slot is attached. The caller must hold the slot's latch, and pass
// applied from Positions.Append. e.Data must never change afterwards.
func (s *Sender) AppendEntry(slot uint16, e *txn.Entry, applied int) {
	c := s.slots.at(slot)
	if c == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !c.state.attached() {
		return
	}
	at := s.opt.Positions.Get(slot)
	var room [256]byte
	head, named := appendEntry(room[:0], slot, e, s.mu.named)
	effects := e.Data
	if len(effects) > MaxRun || at.Partial() || !s.transactions() {
		head, effects, named = appendLost(nil, slot), nil, s.mu.named
	}
	if !s.room(len(head) + len(effects)) {
		s.overflow()
		return
	}
	if at.Term != c.told && !at.Partial() {
		s.tell(slot, c, at.Term)
	}
	s.put(head)
	s.give(effects)
	s.mu.named = named
	s.mu.buf.note(max(len(effects), applied))
	c.last.Store(s.mu.buf.end)
}

// appendTxnState encodes a slot's transaction state for a full sync, if the replica supports it. The slot must not be
// in doubt.
func (p *Positions) appendParts(dst []byte, slot uint16, known bool) []byte {
	if !known {
		return dst
	}
	if born := p.txn.born[slot]; born != 0 {
		dst, _ = appendEntry(dst, slot, &txn.Entry{Kind: txn.Begun, Term: born}, txn.ID{})
	}
	t := p.slots[slot].parts
	if t == nil {
		return dst
	}
	for o := range t.Outcomes.All() {
		name := &txn.Txn{ID: o.Txn.ID, Places: o.Txn.Places} // the reply travels as a dedup record
		if !o.Exists {
			dst, _ = appendEntry(dst, slot, &txn.Entry{Kind: txn.Never, Txn: name}, txn.ID{})
			continue
		}
		dst, _ = appendEntry(dst, slot, &txn.Entry{Kind: txn.Part, Txn: name}, txn.ID{})
		dst, _ = appendEntry(dst, slot, &txn.Entry{Kind: txn.Exists, Txn: name}, txn.ID{})
	}
	return dst
}

func (r *Receiver) name(body []byte) error {
	t, rest, err := txn.ParseTxn(body)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrFrame, err)
	case len(rest) > 0 || len(t.Reply) > MaxReply:
		return fmt.Errorf("%w: transaction descriptor with %d bytes of reply, and %d more", ErrFrame, len(t.Reply), len(rest))
	}
	t.Reply = bytes.Clone(t.Reply) // do not retain the caller's buffer
	r.in.mu.txn = t
	r.in.mu.wide.share(t)
	return nil
}

// wideTxns interns the lock lists of recent large transactions, which a full sync repeats for each of their slots.
type wideTxns struct {
	places [8][]txn.Place
	next   int
}

// wideSlots is the length from which a lock list is interned.
const wideSlots = 256

func (w *wideTxns) share(t *txn.Txn) {
	if len(t.Places) < wideSlots {
		return
	}
	for _, places := range w.places {
		if slices.Equal(places, t.Places) {
			t.Places = places
			return
		}
	}
	w.places[w.next], w.next = t.Places, (w.next+1)%len(w.places)
}

// parseEntry decodes a transaction entry, whose Data aliases the frame.
func (r *Receiver) parseEntry(h header, body []byte) (e txn.Entry, err error) {
	named := r.in.mu.txn
	switch {
	case h.typ == frameOutcome:
	case h.info != 0:
		return e, fmt.Errorf("%w: flags %#x of %s", ErrFrame, h.info, h.typ)
	case h.typ == frameBegun:
		return txn.Entry{Kind: txn.Begun, Term: number(body, 0)}, nil
	case named == nil || !named.Has(h.slot):
		return e, fmt.Errorf("%w: prepare record in slot %d of an unknown transaction", ErrOrder, h.slot)
	default:
		return txn.Entry{Kind: txn.Part, Txn: named, Data: body}, nil
	}
	e = txn.Entry{
		Kind: txn.EntryKind(h.info &^ infoHadPart), Undo: h.info&infoHadPart != 0,
		Txn: &r.decided,
	}
	r.decided.ID = txn.ID{Origin: number(body, 0), Number: number(body, 1)}
	if e.Kind == txn.Never { // the slot retains this Txn, so it must not be scratch memory
		e.Txn = &txn.Txn{ID: r.decided.ID}
	}
	switch {
	case e.Kind == txn.Exists && !e.Undo, e.Kind == txn.Forget && !e.Undo, e.Kind == txn.Never && e.Undo:
	case e.Kind != txn.Never:
		return e, fmt.Errorf("%w: flags %#x of %s", ErrFrame, h.info, h.typ)
	case named == nil || named.ID != e.Txn.ID || !named.Has(h.slot):
		return e, fmt.Errorf("%w: outcome in slot %d of an unknown transaction", ErrOrder, h.slot)
	default:
		e.Txn = named
	}
	return e, nil
}

// handleEntry processes a transaction entry that ends at the offset at.
func (r *Receiver) entry(h header, body []byte, f *followed, at uint64, out []byte) ([]byte, error) {
	e, err := r.parseEntry(h, body)
	if err != nil || f.state == followNot {
		return out, err
	}
	r.opt.Target.Lock(h.slot)
	defer r.opt.Target.Unlock(h.slot)
	if !r.in.leads(h.slot, f.term) || !r.opt.Positions.follows(h.slot, r.in.number) {
		return r.lose(h.slot, f, at, out), nil
	}
	if e.Kind == txn.Begun {
		r.opt.Positions.txn.born[h.slot] = e.Term
		return out, nil
	}
	if err = r.checkEffects(h.slot, e.Data); err != nil {
		return out, err
	}
	// Check first: the replica must not acknowledge effects that it cannot apply.
	if err = r.effects(e.Data, f, onlyCheck); err == nil && f.state != followNot {
		r.opt.Positions.applied(h.slot, f.term)
		if len(e.Data) > 0 {
			e.Data = r.opt.Target.Keep(e.Data)
		} else {
			e.Data = nil // even an empty slice would pin the read buffer
		}
		err = r.follow(h.slot, f, e)
	}
	if f.state == followNot {
		out = r.lose(h.slot, f, at, out)
	}
	return out, err
}

// checkEffects verifies that p consists of complete effects on the slot.
func (r *Receiver) checkEffects(slot uint16, p []byte) error {
	for len(p) > 0 {
		h, _, rest, ok, err := cut(p, false)
		switch {
		case err != nil:
			return err
		case !ok:
			return fmt.Errorf("%w: truncated prepare record", ErrFrame)
		case h.typ != frameEffect || h.slot != slot:
			return fmt.Errorf("%w: %s of slot %d within a prepare record of slot %d", ErrOrder, h.typ, h.slot, slot)
		}
		p = rest
	}
	return nil
}

// applyEntry adds an entry to the slot's state, and applies the effects that become due. On failure the slot diverges.
func (r *Receiver) follow(slot uint16, f *followed, e txn.Entry) error {
	var room [2]txn.Entry
	due, refusal := r.opt.Positions.receive(slot, e, room[:0])
	if refusal != nil {
		r.refuse(slot, f, refusal)
	}
	for _, d := range due {
		if err := r.effects(d.Data, f, applyLate); err != nil || f.state == followNot {
			return err
		}
		if d.Txn != nil {
			d.Txn.Replies(slot, r.opt.Requests.Done)
		}
	}
	return nil
}

// bufferEffects queues a group of effects behind the slot's in-doubt prepare record.
func (r *Receiver) keep(slot uint16, f *followed, p []byte) error {
	if err := r.effects(p, f, onlyCheck); err != nil || f.state == followNot {
		return err
	}
	for left := p; len(left) > 0; left = left[FrameSize(left):] {
		r.opt.Positions.applied(slot, f.term)
	}
	data := r.in.unpack(p)
	if data == nil {
		data = r.opt.Target.Keep(p)
	}
	return r.follow(slot, f, txn.Entry{Kind: txn.Effects, Data: data})
}

// invalidate marks the slot as diverged, because this node cannot apply the stream to it.
func (r *Receiver) refuse(slot uint16, f *followed, why error) {
	r.opt.Positions.drop(slot) // frees the tail, which may be large
	r.opt.Positions.follow(slot, partial, r.in.number)
	f.state = followNot
	r.opt.Target.Lost(slot, why)
}

// EachEffect calls fn for each effect in the Data of a [txn.Entry], until the first error. The arguments alias data.
func Each(data []byte, fn func(db int, args [][]byte, id writeid.ID, reply []byte) error) error {
	var room [][]byte
	for len(data) > 0 {
		h, body, rest, ok, err := cut(data, false)
		if err != nil || !ok || h.typ != frameEffect {
			return fmt.Errorf("%w: expected an effect", ErrFrame)
		}
		e, err := parseEffect(h, body, room)
		if err == nil && len(e.args) == 0 {
			err = errNotCarried
		}
		if err == nil {
			err = fn(int(h.info&infoDB), e.args, e.id, e.reply)
		}
		if err != nil {
			return err
		}
		data, room = rest, e.args[:0]
	}
	return nil
}
