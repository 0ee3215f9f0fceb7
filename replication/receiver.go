package replication

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
)

// keepaliveInterval is how often a receiver acknowledges while a long frame arrives, to avoid the replica timeout.
const keepaliveInterval = 100 * time.Millisecond

// keepArgs is the capacity up to which the argument slice is reused.
const keepArgs = 1024

// Target is the keyspace of a replica.
type Target interface {
	// Lock and Unlock take and release a slot's latch. The other methods with a slot are called under it.
	Lock(slot uint16)
	Unlock(slot uint16)
	// Check returns an error if Apply would foreseeably fail. All effects of an atomic group are checked first.
	Check(slot uint16, args [][]byte) error
	// Apply applies one effect. args is valid only during the call. An error causes a full sync. While filling, a full
	// sync is in progress and keys may be missing, so failures are deferred to FinishSync.
	Apply(slot uint16, db int, args [][]byte, filling bool) error
	// ApplyLate applies a buffered effect outside a full sync. The effect was checked and acknowledged, so no limit may
	// reject it. The argument bytes are immutable and may be retained.
	ApplyLate(slot uint16, db int, args [][]byte) error
	// Retain returns bytes that were passed to Receive in immutable memory, copying them if necessary.
	Retain(p []byte) []byte
	// FinishSync ends a full sync. It returns an error if the slot is incomplete.
	FinishSync(slot uint16) error
	// Diverged is called with the reason why a slot needs a full sync.
	Diverged(slot uint16, why error)
	// Load adds keys from their raw bytes (AppendImage). counts says that they carry LFU counters, not LRU times.
	Load(slot uint16, db int, counts bool, images []byte) error
	// PrefetchKeys hints at the keys of the next effects. No latch is held.
	PrefetchKeys(keys []Key)
	// NewValueBuffer allocates memory for a pre-sent value.
	NewValueBuffer(bytes int) ValueBuffer
	// Clear empties the slot. It does not touch Positions.
	Clear(slot uint16)
	// Reserve hints that an empty slot will get about this many keys in database 0.
	Reserve(slot uint16, keys int)
}

// RecordQueuer is a [Target] that can apply a long prepare record in the background.
type RecordQueuer interface {
	// QueueRecord is ApplyLate for all effects of a record (see [EachEffect]). It may decline by returning false.
	QueueRecord(slot uint16, effects []byte) bool
}

// ReceiverOptions configure a Receiver.
type ReceiverOptions struct {
	Self, Peer  ring.NodeID
	Incarnation uint64
	Target      Target
	Positions   *Positions
	Dedup       *DedupTable // if nil, replies to forwarded writes are not recorded
	Inbound     *Inbound    // shared by all Receivers of the node
	Disk        Disk        // the node's journal; may be nil
}

// Receiver is a replica's end of one connection. Only one goroutine may call Receive.
type Receiver struct {
	opt        ReceiverOptions
	in         *incoming // nil until the Hello frame is accepted
	generation uint64
	started    bool
	waiting    atomic.Bool

	reportedEpoch     uint64       // last map epoch sent to the primary, or 0
	backpressure      Backpressure // last sent to the primary
	lastAckAt         time.Duration
	lastPingRequestAt time.Duration
	sampled           uint64        // last offset added to sent; initially the connection's start offset
	sent              []sentAck     // acknowledgements that the primary has not echoed yet
	unsynced          []unsyncedAck // acknowledgements that a Synced frame must follow
	leftover          int           // bytes left over by the last Receive
	scanned           int           // bytes of an incomplete group that scan has already covered
	args              [][]byte
	keys              [maxLookahead]Key // reused buffer of lookAhead
	hints             []AccessHint      // reused buffer of handleHints
	decided           txn.Txn           // reused for the ID in each Outcome frame
}

// sentAck records when an offset was acknowledged.
type sentAck struct {
	offset uint64
	at     time.Duration
}

// A receiver samples one acknowledgement per sentEvery, and keeps at most maxSent.
const (
	sentEvery = 10 * time.Millisecond
	maxSent   = 64
)

// sampleAck records the send time of an acknowledgement with a new offset. The echo of a repeated offset, or of the
// connection's start offset, would not prove that this acknowledgement arrived.
func (r *Receiver) sampleAck(offset uint64, now time.Duration) {
	n := len(r.sent)
	if offset > r.sampled && n < maxSent && (n == 0 || now-r.sent[n-1].at >= sentEvery) {
		r.sent = append(r.sent, sentAck{offset, now})
		r.sampled = offset
	}
}

// handlePing records that the primary has received the acknowledgements up to offset.
func (r *Receiver) handlePing(offset uint64) {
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

// Closed records that the connection has ended.
func (r *Receiver) Closed() {
	if r.in == nil {
		return
	}
	r.in.mu.Lock()
	defer r.in.mu.Unlock()
	if r.in.mu.generation == r.generation {
		r.in.mu.open = false
		r.in.dropOrphanedPreSent()
	}
}

// NewReceiver returns a receiver for a new connection from a primary.
func NewReceiver(opt ReceiverOptions) *Receiver { return &Receiver{opt: opt} }

// SetMap calls [Inbound.SetMap], which affects all incoming streams.
func (r *Receiver) SetMap(m *ring.Map) { r.opt.Inbound.SetMap(m, r.opt.Self) }

// ReportMap appends a Map frame if the epoch has changed. Call it after SetMap and after the first Receive. The primary
// delays attaching slots until the replica has its map, because the whole stream would otherwise stall.
func (r *Receiver) ReportMap(out []byte) []byte {
	if r.in == nil {
		return out
	}
	r.in.mu.Lock()
	defer r.in.mu.Unlock()
	if epoch := r.in.epoch(); epoch != r.reportedEpoch {
		r.reportedEpoch = epoch
		out = appendFrame(out, frameMap, 0, 0, epoch)
	}
	return out
}

// Waiting reports whether Receive stopped at a frame that needs a newer map. The caller must pause reading, and pass
// the same rest to Receive after the next SetMap.
func (r *Receiver) Waiting() bool { return r.waiting.Load() }

// HelloPending reports whether Receive stopped at the hello because an earlier connection is still applying an effect.
// The caller must retry Receive soon, even without a new map.
func (r *Receiver) HelloPending() bool { return r.in == nil && r.Waiting() }

// BytesNeeded returns the length that rest, as returned by Receive, must reach to complete its last frame, or 0 if that
// is unknown.
func (r *Receiver) BytesNeeded(rest []byte) int {
	at := min(r.scanned, len(rest))
	if len(rest)-at < headerSize {
		return 0
	}
	return at + FrameSize(rest[at:])
}

// Receive applies the frames in p, and appends the responses to out. The caller must prepend the unconsumed rest to the
// next read. After an error, the connection must be closed.
func (r *Receiver) Receive(p, out []byte, now time.Duration) (rest, outNow []byte, err error) {
	rest = p
	if r.in == nil {
		var ok bool
		if rest, out, ok, err = r.handleHello(rest, out); !ok || err != nil {
			return rest, out, err
		}
		r.lastAckAt = now
	}
	in := r.in
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.mu.generation != r.generation {
		return rest, out, ErrReplaced
	}
	before, began := in.mu.offset, r.started
	in.mu.lastContact = now
	r.waiting.Store(false)
	for known := 0; err == nil && !r.waiting.Load(); known-- {
		if known == 0 {
			known = r.lookAhead(rest)
		}
		h, body, after, ok, cutErr := parseFrame(rest, false)
		if cutErr != nil || !ok {
			err = cutErr
			break
		}
		if !r.started {
			err = r.handleStart(h, body)
			rest = after
			before = in.mu.offset
			continue
		}
		var n int
		if n, out, err = r.handleFrame(h, body, rest, out); n == 0 {
			break
		}
		in.mu.offset += uint64(n)
		rest = rest[n:]
	}
	if err != nil {
		in.forget() // the stream cannot resume after a bad frame
		return rest, out, err
	}
	alive := len(rest) > r.leftover && now-r.lastAckAt >= keepaliveInterval && !r.waiting.Load()
	if r.leftover = len(rest); r.started && (in.mu.offset != before || !began || alive) {
		r.lastAckAt = now
		r.sampleAck(in.mu.offset, now)
		out = r.appendAck(out, in.mu.offset)
	}
	return rest, out, nil
}

// infoPingRequest marks an unsolicited acknowledgement, which does not prove that the replica hears its primary.
const infoPingRequest = 1

// WasRead reports whether a replica read was attempted since the last request for pings. It takes no lock.
func (r *Receiver) WasRead() bool { return r.in != nil && r.in.read.Load() }

// RequestPings appends a request for pings if there were recent replica reads. Call it about ten times a second.
func (r *Receiver) RequestPings(out []byte, now time.Duration) []byte {
	if !r.started || !r.WasRead() || now-r.lastPingRequestAt < pingRequestInterval || !r.in.mu.TryLock() {
		return out
	}
	defer r.in.mu.Unlock()
	if r.in.mu.generation != r.generation {
		return out
	}
	r.in.read.Store(false)
	r.lastPingRequestAt = now
	return appendFrame(out, frameAck, infoPingRequest, 0, r.in.mu.offset)
}

func (r *Receiver) handleHello(p, out []byte) (rest, outNow []byte, ok bool, err error) {
	h, body, rest, ok, err := parseFrame(p, false)
	switch {
	case err != nil || !ok:
		return p, out, false, err
	case h.typ != frameHello:
		return p, out, false, fmt.Errorf("%w: %s before the hello", ErrOrder, h.typ)
	case h.info != version:
		return p, out, false, fmt.Errorf("%w: %d, not %d", ErrVersion, h.info, version)
	}
	in, generation, err := r.opt.Inbound.join(r.opt.Self, r.opt.Peer, number(body, 0), number(body, 4))
	r.waiting.Store(in == nil && err == nil)
	if in == nil {
		return p, out, false, err
	}
	r.in, r.generation = in, generation
	in.mu.Lock()
	defer in.mu.Unlock()
	out = appendFrame(out, frameWelcome, version, 0, r.opt.Incarnation, in.mu.stream, in.mu.offset)
	// Repeat the Diverged frames, which may have been lost with the previous connection.
	for slot, f := range in.mu.slots.all() {
		if f.state == followDiverged {
			out = appendFrame(out, frameDiverged, 0, slot, in.mu.offset)
		}
	}
	return rest, out, true, nil
}

// handleStart resumes the last stream or begins a new one, as the primary has chosen.
func (r *Receiver) handleStart(h header, body []byte) error {
	if h.typ != frameStart {
		return fmt.Errorf("%w: %s before the start", ErrOrder, h.typ)
	}
	mu := &r.in.mu
	switch stream, offset := number(body, 0), number(body, 1); {
	case stream == 0:
		return fmt.Errorf("%w: stream ID 0", ErrFrame)
	case stream != mu.stream:
		r.in.forget()
		mu.stream, mu.offset = stream, offset
	case offset != mu.offset:
		return fmt.Errorf("%w: the stream resumes at %d, and has been read up to %d", ErrOrder, offset, mu.offset)
	}
	r.started, r.sampled = true, mu.offset
	return nil
}

// handleFrame processes the first frame in p, and returns the bytes consumed, or 0 if it needs more input or a map.
func (r *Receiver) handleFrame(h header, body, p, out []byte) (n int, outNow []byte, err error) {
	n = headerSize + len(body)
	switch h.typ {
	case frameEffect:
		return r.handleGroup(h, p, out)
	case framePing:
		r.handlePing(number(body, 0))
		return n, out, nil
	case frameSync:
		r.requireSync()
		return n, out, nil
	case frameHints:
		return n, out, r.handleHints(h, body)
	case framePreSent:
		return n, out, r.handlePreSent(h, body)
	case framePreSentEnd:
		r.in.discardPreSent(number(body, 0))
		return n, out, nil
	case frameAttach:
		if r.waitFor(number(body, 0)) {
			return 0, out, nil
		}
		out, err = r.attach(h.slot, body, out)
		return n, out, err
	case frameTxn:
		return n, out, r.handleTxn(body)
	case frameDetach, frameSyncBegin, frameSyncEnd, frameTerm, frameRecord, frameImages, framePrepare, frameOutcome, frameReset:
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
		r.detach(h.slot, f)
	case frameSyncBegin:
		out = r.beginSync(h.slot, f, body, r.in.mu.offset+uint64(n), out)
	case frameSyncEnd:
		out, err = r.endSync(h.slot, f, body, r.in.mu.offset+uint64(n), out)
	case frameRecord:
		r.handleRecord(h.slot, f, p[:n])
	case frameImages:
		out, err = r.handleImages(h, p[:n], f, r.in.mu.offset+uint64(n), out)
	case framePrepare, frameOutcome, frameReset:
		out, err = r.handleEntry(h, body, f, r.in.mu.offset+uint64(n), out)
	}
	return n, out, err
}

// waitFor reports whether the local map is older than epoch, and sets Waiting accordingly.
func (r *Receiver) waitFor(epoch uint64) bool {
	wait := r.in.epoch() < epoch
	r.waiting.Store(wait)
	return wait
}
