package replication

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// aliveEvery is how often a receiver acknowledges while a long frame arrives. Without that, its primary would take it for
// silent.
const aliveEvery = 100 * time.Millisecond

// keepArgs is for how many arguments a receiver keeps room.
const keepArgs = 1024

// Target is the keyspace of a replica.
type Target interface {
	// Lock and Unlock hold a slot.
	Lock(slot uint16)
	Unlock(slot uint16)
	// Check says why an effect cannot be applied, as far as that can be told before it is. It is asked about all effects of a run that has several.
	Check(slot uint16, args [][]byte) error
	// Apply applies one effect, under the lock. args is valid during the call only. An error says that this node does not know such an
	// effect, or cannot do it: its copy is lost, and will be made anew. filling: the slot is being synced, so keys may be missing that the effect
	// is about. Then it is no error yet that it cannot be done: see Filled.
	Apply(slot uint16, db int, args [][]byte, filling bool) error
	// ApplyLate is Apply for an effect of a transaction that has been acknowledged already, outside of a sync. No bound may refuse it, since Check has passed it.
	// The bytes of the arguments never change, so they may be kept.
	ApplyLate(slot uint16, db int, args [][]byte) error
	// Keep returns bytes that were given to Receive in memory that never changes. That is a copy, unless they lie in such memory already.
	Keep(p []byte) []byte
	// Filled is called under the lock at the end of a sync. An error says that the copy lacks something.
	Filled(slot uint16) error
	// Lost is told, under the lock, why a copy is of no use any more.
	Lost(slot uint16, why error)
	// Load adds keys by their images (AppendImage) to a slot, under the lock. counts says that these tell how often keys were used, else they tell when.
	Load(slot uint16, db int, counts bool, images []byte) error
	// Expect is told of keys that effects will be about which are applied next: a hint, for who can prepare. It is called under no lock.
	Expect(keys []Key)
	// Place makes room for a long argument, of so many bytes, that comes ahead of its effect.
	Place(bytes int) Place
	// Clear empties the slot, under the lock. It does not touch Positions.
	Clear(slot uint16)
	// Reserve has room made, under the lock, in an empty slot for about so many keys in the first database. It is a hint.
	Reserve(slot uint16, keys int)
}

// ReceiverOptions configure a Receiver.
type ReceiverOptions struct {
	Self, Peer  ring.NodeID
	Incarnation uint64 // of this node
	Target      Target
	Positions   *Positions
	Requests    *Requests // may be nil
	Received    *Received // the node's
}

// Receiver is a replica's end of one connection. Only one goroutine may call Receive; all may call the other methods.
type Receiver struct {
	opt        ReceiverOptions
	in         *incoming // nil until the hello
	generation uint64
	started    bool
	waiting    atomic.Bool

	told    uint64        // epoch that the primary was told of; 0 = none
	acked   time.Duration // when it last acknowledged
	asked   time.Duration // when it last asked for pings
	noted   uint64        // offset of the last acknowledgement in sent; at first, that at which the connection began
	sent    []sentAck     // acknowledgements that the primary has not named yet
	torn    int           // bytes of the torn frame at the last call
	scanned int           // bytes of a run's effects that have been looked through
	args    [][]byte
	keys    [maxAhead]Key // scratch
	decided txn.Txn       // scratch: names the transaction of an outcome
}

// sentAck is an acknowledgement on its way: when it was sent, and the offset in it.
type sentAck struct {
	offset uint64
	at     time.Duration
}

// Of the acknowledgements on their way one in sentEvery is remembered, and no more than maxSent of them.
const (
	sentEvery = 10 * time.Millisecond
	maxSent   = 64
)

// note remembers an acknowledgement, if it is the first with its offset: the primary may name that because of an earlier one. The first one of a
// connection proves nothing either, because its offset is the one with which the primary began.
func (r *Receiver) note(offset uint64, now time.Duration) {
	n := len(r.sent)
	if offset > r.noted && n < maxSent && (n == 0 || now-r.sent[n-1].at >= sentEvery) {
		r.sent = append(r.sent, sentAck{offset, now})
		r.noted = offset
	}
}

// named notes that acknowledgements up to an offset have reached the primary.
func (r *Receiver) named(offset uint64) {
	n := 0
	for n < len(r.sent) && r.sent[n].offset <= offset {
		n++
	}
	if n == 0 {
		return
	}
	r.in.confirmed.Store(int64(r.sent[n-1].at))
	r.sent = r.sent[:copy(r.sent, r.sent[n:])]
}

// Closed says that the connection is gone.
func (r *Receiver) Closed() {
	if r.in == nil {
		return
	}
	r.in.mu.Lock()
	defer r.in.mu.Unlock()
	if r.in.mu.generation == r.generation {
		r.in.mu.open = false
		r.in.leaveParcels()
	}
}

// NewReceiver is the receiver of a connection that a primary has made: it expects a hello.
func NewReceiver(opt ReceiverOptions) *Receiver { return &Receiver{opt: opt} }

// SetMap makes this and all other incoming streams of the node go by a map: see [Received.SetMap].
func (r *Receiver) SetMap(m *ring.Map) { r.opt.Received.SetMap(m, r.opt.Self) }

// TellMap appends to out what the primary must be told after a SetMap, or after the first Receive. The primary attaches no
// slots until it knows that this node has its map. Otherwise the rest of the stream would have to wait for that map, with
// all replies that depend on it.
func (r *Receiver) TellMap(out []byte) []byte {
	if r.in == nil {
		return out
	}
	r.in.mu.Lock()
	defer r.in.mu.Unlock()
	if epoch := r.in.epoch(); epoch != r.told {
		r.told = epoch
		out = appendFrame(out, frameMap, 0, 0, epoch)
	}
	return out
}

// Waiting reports whether Receive stopped before a frame that needs a map which this node has not seen. Then nothing is
// read until the next SetMap, and Receive is called with the same rest again.
func (r *Receiver) Waiting() bool { return r.waiting.Load() }

// Behind reports whether Receive stopped before the hello because an effect from an earlier connection is being applied.
// Receive must be called with the same rest again soon, even if no map comes.
func (r *Receiver) Behind() bool { return r.in == nil && r.Waiting() }

// Lacks returns how many bytes rest, which Receive has returned, must have before Receive can go on: a whole frame, or a run
// of effects up to the end of the last frame whose header has arrived. It returns 0 if that is not known.
func (r *Receiver) Lacks(rest []byte) int {
	at := min(r.scanned, len(rest))
	if len(rest)-at < headerSize {
		return 0
	}
	return at + FrameSize(rest[at:])
}

// Receive applies the frames in p, and appends to out what has to be sent to the primary. rest is what is left: the
// beginning of a frame or, if Waiting, whole frames. It has to be put in front of what is read next. After an error, the
// connection must be closed.
func (r *Receiver) Receive(p, out []byte, now time.Duration) (rest, outNow []byte, err error) {
	rest = p
	if r.in == nil {
		var ok bool
		if rest, out, ok, err = r.hello(rest, out); !ok || err != nil {
			return rest, out, err
		}
		r.acked = now
	}
	in := r.in
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.mu.generation != r.generation {
		return rest, out, ErrReplaced
	}
	before, began := in.mu.offset, r.started
	in.mu.heard = now
	r.waiting.Store(false)
	for known := 0; err == nil && !r.waiting.Load(); known-- {
		if known == 0 {
			known = r.lookAhead(rest)
		}
		h, body, after, ok, cutErr := cut(rest, false)
		if cutErr != nil || !ok {
			err = cutErr
			break
		}
		if !r.started {
			err = r.start(h, body)
			rest = after
			before = in.mu.offset
			continue
		}
		var n int
		if n, out, err = r.frame(h, body, rest, out); n == 0 {
			break
		}
		in.mu.offset += uint64(n)
		rest = rest[n:]
	}
	if err != nil {
		in.forget() // what it did not understand it cannot go on from
		return rest, out, err
	}
	alive := len(rest) > r.torn && now-r.acked >= aliveEvery && !r.waiting.Load()
	if r.torn = len(rest); r.started && (in.mu.offset != before || !began || alive) {
		r.acked = now
		r.note(in.mu.offset, now)
		out = appendFrame(out, frameAck, 0, 0, in.mu.offset)
	}
	return rest, out, nil
}

// infoAsks marks an acknowledgement that answers nothing. It does not show that the replica hears its primary.
const infoAsks = 1

// IsRead reports whether copies have been read since Asks last said so. Atomic.
func (r *Receiver) IsRead() bool { return r.in != nil && r.in.read.Load() }

// Asks appends to out what has the primary go on with its pings, if copies have been read lately. It is called about ten times a second.
func (r *Receiver) Asks(out []byte, now time.Duration) []byte {
	if !r.started || !r.IsRead() || now-r.asked < asksEvery || !r.in.mu.TryLock() {
		return out
	}
	defer r.in.mu.Unlock()
	if r.in.mu.generation != r.generation {
		return out
	}
	r.in.read.Store(false)
	r.asked = now
	return appendFrame(out, frameAck, infoAsks, 0, r.in.mu.offset)
}

// hello reads the connection's first frame and answers it.
func (r *Receiver) hello(p, out []byte) (rest, outNow []byte, ok bool, err error) {
	h, body, rest, ok, err := cut(p, false)
	switch {
	case err != nil || !ok:
		return p, out, false, err
	case h.typ != frameHello:
		return p, out, false, fmt.Errorf("%w: %s before the hello", ErrOrder, h.typ)
	case h.info != version:
		return p, out, false, fmt.Errorf("%w: %d, not %d", ErrVersion, h.info, version)
	}
	in, generation, err := r.opt.Received.join(r.opt.Self, r.opt.Peer, number(body, 0), number(body, 4))
	r.waiting.Store(in == nil && err == nil)
	if in == nil {
		return p, out, false, err
	}
	r.in, r.generation = in, generation
	in.mu.Lock()
	defer in.mu.Unlock()
	out = appendFrame(out, frameWelcome, version, 0, r.opt.Incarnation, in.mu.stream, in.mu.offset)
	// What was said on the connection before may not have come.
	for slot, f := range in.mu.slots.all() {
		if f.state == followNot {
			out = appendFrame(out, frameUnequal, 0, slot, in.mu.offset)
		}
	}
	return rest, out, true, nil
}

// start reads where the primary goes on: in the last stream, or at the beginning of a new one.
func (r *Receiver) start(h header, body []byte) error {
	if h.typ != frameStart {
		return fmt.Errorf("%w: %s before the start", ErrOrder, h.typ)
	}
	mu := &r.in.mu
	switch stream, offset := number(body, 0), number(body, 1); {
	case stream == 0:
		return fmt.Errorf("%w: a stream without a name", ErrFrame)
	case stream != mu.stream:
		r.in.forget()
		mu.stream, mu.offset = stream, offset
	case offset != mu.offset:
		return fmt.Errorf("%w: the stream goes on at %d, and has been read up to %d", ErrOrder, offset, mu.offset)
	}
	r.started, r.noted = true, mu.offset
	return nil
}

// frame takes the frame at the start of p, and returns how many bytes it has read. It returns 0 if it must wait for more
// bytes, or for a map.
func (r *Receiver) frame(h header, body, p, out []byte) (n int, outNow []byte, err error) {
	n = headerSize + len(body)
	switch h.typ {
	case frameEffect:
		return r.run(h, p, out)
	case framePing:
		r.named(number(body, 0))
		return n, out, nil
	case frameParcel:
		return n, out, r.piece(body)
	case frameParcelEnd:
		r.in.endParcel(number(body, 0))
		return n, out, nil
	case frameAttach:
		if r.waitFor(number(body, 0)) {
			return 0, out, nil
		}
		out, err = r.attach(h.slot, body, out)
		return n, out, err
	case frameTxn:
		return n, out, r.name(body)
	case frameDetach, frameSyncBegin, frameSyncEnd, frameTerm, frameRecord, frameImages, framePart, frameOutcome, frameBegun:
	default:
		return 0, out, fmt.Errorf("%w: %s within the stream", ErrOrder, h.typ)
	}
	f := r.in.mu.slots.at(h.slot)
	if f == nil || f.state == notFollowed {
		if h.typ == frameDetach {
			return n, out, nil
		}
		return 0, out, fmt.Errorf("%w: %s of slot %d, which is not attached", ErrOrder, h.typ, h.slot)
	}
	switch h.typ {
	case frameTerm:
		if r.waitFor(number(body, 0)) {
			return 0, out, nil
		}
		f.term = number(body, 0)
	case frameDetach:
		r.leave(h.slot, f)
	case frameSyncBegin:
		out = r.beginSync(h.slot, f, body, r.in.mu.offset+uint64(n), out)
	case frameSyncEnd:
		out, err = r.endSync(h.slot, f, body, r.in.mu.offset+uint64(n), out)
	case frameRecord:
		r.record(h.slot, f, body)
	case frameImages:
		out, err = r.load(h, body, f, r.in.mu.offset+uint64(n), out)
	case framePart, frameOutcome, frameBegun:
		out, err = r.entry(h, body, f, r.in.mu.offset+uint64(n), out)
	}
	return n, out, err
}

// waitFor reports whether this node has not seen the map of that epoch yet.
func (r *Receiver) waitFor(epoch uint64) bool {
	wait := r.in.epoch() < epoch
	r.waiting.Store(wait)
	return wait
}
