package replication

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// Frames for the entries of a slot's log that are about transactions over several nodes: see parts.go.
//
// Such a transaction may have thousands of slots, and each part must name all of them. So a stream names the transaction once, and the parts behind that are of it.

const (
	// leastTxn and maxTxn bound the name of a transaction, in bytes: its id, its slots, and the request with its reply.
	leastTxn = 3 + placeSize + writeid.Size + 1
	maxTxn   = 64 + ring.Slots*maxPlace + writeid.Size + MaxReply
	// A slot takes three numbers.
	placeSize, maxPlace = 3, 3 + 10 + 10

	infoHadPart = 0x10 // of an outcome: the log has a part of the transaction
)

// appendEntry appends the frames of an entry but for its effects, which have to follow. named is the transaction that the stream has named last.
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

// appendNamedTxn appends the frame that names a transaction. Of a reply that is longer than MaxReply is only kept that it was given.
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

// AppendEntry sends an entry of a slot's log that is about a transaction, if the slot is attached. Under the slot's lock, after Positions.Append, which has answered applied. Nobody may change
// the effects after the call.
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

// appendParts appends what a slot has of transactions, for a full sync, as entries. None of its parts is undecided. known: the replica knows such entries.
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
		name := &txn.Txn{ID: o.Txn.ID, Places: o.Txn.Places} // its request is among the slot's records
		if !o.Exists {
			dst, _ = appendEntry(dst, slot, &txn.Entry{Kind: txn.Never, Txn: name}, txn.ID{})
			continue
		}
		dst, _ = appendEntry(dst, slot, &txn.Entry{Kind: txn.Part, Txn: name}, txn.ID{})
		dst, _ = appendEntry(dst, slot, &txn.Entry{Kind: txn.Exists, Txn: name}, txn.ID{})
	}
	return dst
}

// name takes the name of a transaction.
func (r *Receiver) name(body []byte) error {
	t, rest, err := txn.ParseTxn(body)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrFrame, err)
	case len(rest) > 0 || len(t.Reply) > MaxReply:
		return fmt.Errorf("%w: the name of a transaction with %d bytes of reply, and %d more", ErrFrame, len(t.Reply), len(rest))
	}
	t.Reply = bytes.Clone(t.Reply) // the bytes are the caller's
	r.in.mu.txn = t
	r.in.mu.wide.share(t)
	return nil
}

// wideTxns are the last transactions with many slots that a stream has named. A full sync names them again for each slot that keeps their outcome.
type wideTxns struct {
	places [8][]txn.Place
	next   int
}

// wideSlots is from how many slots on a transaction is among them.
const wideSlots = 256

// share has t use the memory of an equal list of slots.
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

// parseEntry reads the entry of a frame. Its effects are a view of the frame.
func (r *Receiver) parseEntry(h header, body []byte) (e txn.Entry, err error) {
	named := r.in.mu.txn
	switch {
	case h.typ == frameOutcome:
	case h.info != 0:
		return e, fmt.Errorf("%w: flags %#x of %s", ErrFrame, h.info, h.typ)
	case h.typ == frameBegun:
		return txn.Entry{Kind: txn.Begun, Term: number(body, 0)}, nil
	case named == nil || !named.Has(h.slot):
		return e, fmt.Errorf("%w: a part in slot %d of a transaction that is not there", ErrOrder, h.slot)
	default:
		return txn.Entry{Kind: txn.Part, Txn: named, Data: body}, nil
	}
	e = txn.Entry{
		Kind: txn.EntryKind(h.info &^ infoHadPart), Undo: h.info&infoHadPart != 0,
		Txn: &r.decided,
	}
	r.decided.ID = txn.ID{Origin: number(body, 0), Number: number(body, 1)}
	if e.Kind == txn.Never { // the copy keeps it
		e.Txn = &txn.Txn{ID: r.decided.ID}
	}
	switch {
	case e.Kind == txn.Exists && !e.Undo, e.Kind == txn.Forget && !e.Undo, e.Kind == txn.Never && e.Undo:
	case e.Kind != txn.Never:
		return e, fmt.Errorf("%w: flags %#x of %s", ErrFrame, h.info, h.typ)
	case named == nil || named.ID != e.Txn.ID || !named.Has(h.slot):
		return e, fmt.Errorf("%w: the outcome in slot %d of a transaction that is not there", ErrOrder, h.slot)
	default:
		e.Txn = named
	}
	return e, nil
}

// entry follows the log of a slot by an entry of a transaction. at is the offset behind it.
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
	if err = r.effects(e.Data, f, onlyCheck); err == nil && f.state != followNot { // what this node can't apply it must not acknowledge
		r.opt.Positions.applied(h.slot, f.term)
		if len(e.Data) > 0 {
			e.Data = r.opt.Target.Keep(e.Data)
		} else {
			e.Data = nil // even an empty view would keep all that has come in memory
		}
		err = r.follow(h.slot, f, e)
	}
	if f.state == followNot {
		out = r.lose(h.slot, f, at, out)
	}
	return out, err
}

// checkEffects checks that the bytes of a part are effects on its slot.
func (r *Receiver) checkEffects(slot uint16, p []byte) error {
	for len(p) > 0 {
		h, _, rest, ok, err := cut(p, false)
		switch {
		case err != nil:
			return err
		case !ok:
			return fmt.Errorf("%w: the effects of a part are cut", ErrFrame)
		case h.typ != frameEffect || h.slot != slot:
			return fmt.Errorf("%w: %s of slot %d within a part of slot %d", ErrOrder, h.typ, h.slot, slot)
		}
		p = rest
	}
	return nil
}

// follow has the slot's copy follow its log by an entry, and applies the effects whose turn has come. If that is impossible, the copy is lost.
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

// keep has a run of effects wait in the tail of a slot, behind a part that is undecided.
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

// refuse notes that this node can't do what the stream says: its copy of the slot is lost.
func (r *Receiver) refuse(slot uint16, f *followed, why error) {
	r.opt.Positions.drop(slot) // there may be much in its tail
	r.opt.Positions.follow(slot, partial, r.in.number)
	f.state = followNot
	r.opt.Target.Lost(slot, why)
}

// Each calls fn with the effects that are in an [txn.Entry]. The arguments are views of data. It ends with the first error.
func Each(data []byte, fn func(db int, args [][]byte, id writeid.ID, reply []byte) error) error {
	var room [][]byte
	for len(data) > 0 {
		h, body, rest, ok, err := cut(data, false)
		if err != nil || !ok || h.typ != frameEffect {
			return fmt.Errorf("%w: these are no effects", ErrFrame)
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
