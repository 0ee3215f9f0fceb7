package driver

import (
	"context"
	"log/slog"
	"sync"
	"time"
	"unsafe"

	"github.com/ringcache/ringcache/internal/bus"
	"github.com/ringcache/ringcache/internal/clock"
	"github.com/ringcache/ringcache/internal/feature"
	"github.com/ringcache/ringcache/internal/prefetch"
	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/internal/writeid"
	"github.com/ringcache/ringcache/replication/txn"
	"github.com/ringcache/ringcache/ring"
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/request"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Options configure a [Driver]. All fields are required.
type Options struct {
	Self        ring.NodeID
	NodeTimeout time.Duration
	Context     context.Context // ends when the node closes
	Go          func(func())    // starts a goroutine that the node waits for when it closes
	Logger      *slog.Logger
	Keyspace    *store.Keyspace
	Table       *command.Table
	Commands    command.Node
	Watcher     command.Watcher
	Stats       *stats.CommandStats // used only by the driver
	Log         Log
	Leased      func() bool          // whether the node holds a lease
	Healthy     func() bool          // whether every slot has a reachable, serving primary
	Newest      func() *ring.Map     // the map that the lease is for
	Level       func() int           // the cluster's protocol level, or 0 if unknown
	Hold        func() time.Duration // --hold
	BusyAfter   func() (ms int64)    // busy-reply-threshold
	Dial        bus.Dialer
	Unreachable func(id ring.NodeID, addr string, err error) // logs persistent dial failures
	WakeAll     func()                                       // makes the event loops retry held requests
	Waiters     func() *command.Waiters                      // blocked commands; called once by Start
	Scripts     func() *registry.Registry                    // called once by Start
	Relief      func() bool                                  // the remote eviction hook of command.Env
	CatchUp     func(slot uint16) (more bool)                // runs the expiry and eviction that a locked slot missed

	ErrPanicked string                              // the reply to a command that panics
	Panicked    func(c *command.Ctx, by request.ID) // logs a panic, and replies to the local client by, if any
}

// Driver runs a node's distributed transactions. Its methods are safe for concurrent use unless noted.
type Driver struct {
	opt     Options
	queue   queue
	loops   []*Loop
	long    longWork
	passing passing

	driver
}

// driver is the state that belongs to the driver's goroutine.
type driver struct {
	txn       *txn.StateMachine
	keys      keys
	lanes     lanes
	progress  progress
	m         *ring.Map
	own       ring.SlotSet        // slots that this node is primary of
	coming    ring.SlotSet        // gained slots that are not ready; see Log.Promoting
	anyComing bool                // promoting may be non-empty
	released  ring.SlotSet        // see Release
	early     []*begun            // requests whose first slot is in promoting
	born      map[uint16]uint64   // the nonzero txn.SlotState.ResetTerm of own slots
	begun     map[uint64][]*begun // by ID number, which several may share
	number    uint64              // last number issued by newLocalID
	origin    uint64              // origin of local IDs
	unsafe    slots.Table[waited] // slots that wait for replication
	calm      slots.Table[waited] // the same, but no client is waiting
	opening   map[uint16]*opening // slots in which plain commands have their turn
	opened    []*opening          // turns started in this round
	late      []*opening          // round.endedTurns, saved while there is no lease
	unheard   []uint16            // likewise round.awaited
	unresumed []writeid.ID        // likewise round.resumed
	peers     map[ring.NodeID]*peer
	adopted   *ring.Map    // the state machine's map; lags m without a lease
	left      *ring.Map    // map of the last BeforeMap: m or its successor
	checked   [2]*ring.Map // last m and newest map that mayServe accepted
	ticked    time.Duration
	tick      bool // this round includes a tick
}

// Bounds of the queue.
const (
	maxMessages = 1 << 16  // queued peer messages
	maxBytes    = 64 << 20 // their total size; one message may exceed it
	// MaxInFlight limits the requests that a node coordinates at once. Others wait in their sessions.
	MaxBegun = 1 << 14
)

type queue struct {
	wake chan struct{} // capacity 1

	mu struct {
		sync.Mutex // leaf lock, also taken under slot latches
		round
		closed bool
	}
}

// round is the input of one iteration of the driver.
type round struct {
	calls    []func()
	messages []txn.Message
	bytes    int // total size of messages
	begun    []*begun
	awaited  []uint16 // locked slots that commands wait for
	tried    []*opening
	resumed  []writeid.ID // see Driver.Resume
	acked    bool
}

// New returns a driver without slots.
func New(opt Options) *Driver {
	n := &Driver{opt: opt}
	n.queue.wake = make(chan struct{}, 1)
	n.begin()
	opt.Keyspace.OnContended(func(slot uint16) { n.put(func(w *round) { w.awaited = append(w.awaited, slot) }) })
	return n
}

// Start starts the driver's goroutine. All loops must have been added.
func (n *Driver) Start() {
	n.keys.ctx.Waiters = n.opt.Waiters()
	env := n.keys.ctx.Env
	env.Scripts, env.Serves = n.opt.Scripts(), noSlot // in a group commit, scripts may use only declared slots
	n.keys.inBatch = command.NewCtx(env)
	n.opt.Go(n.drive)
}

// put calls add on the next round's input, and wakes the driver.
func (n *Driver) put(add func(w *round)) {
	n.queue.mu.Lock()
	add(&n.queue.mu.round)
	n.queue.mu.Unlock()
	select {
	case n.queue.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// call runs fn on the driver's goroutine, and waits until it has run or the node closes.
func (n *Driver) call(fn func()) {
	done := make(chan struct{})
	n.put(func(w *round) { w.calls = append(w.calls, func() { fn(); close(done) }) })
	select {
	case <-done:
	case <-n.opt.Context.Done():
	}
}

// Acked notifies the driver that replicas have acknowledged more data.
func (n *Driver) Acked() {
	if n.keys.waits.Load() {
		n.put(func(w *round) { w.acked = true })
	}
}

// Resume continues a transaction whose work has returned txn.Later.
func (n *Driver) GoOn(id writeid.ID) { n.put(func(w *round) { w.resumed = append(w.resumed, id) }) }

// IDSetter is a txn.Work that needs its ID for Resume. SetID is called before Begin.
type Named interface{ Name(id writeid.ID) }

// Ender is a txn.Work that must be notified when its transaction finishes or is abandoned.
type Ended interface{ End() }

// tickDivisor is the number of ticks per node timeout while the driver is busy.
const tickPart = 16

// drive is the driver's main loop.
func (n *Driver) drive() {
	tick := n.opt.NodeTimeout / tickPart
	timer := time.NewTimer(tick)
	defer timer.Stop()
	var spare round
	set := true // whether the timer is armed
	for {
		select {
		case <-n.opt.Context.Done():
			return
		case <-n.queue.wake:
		case <-timer.C:
			set = false
		}
		n.queue.mu.Lock()
		w := n.queue.mu.round
		n.queue.mu.round = spare
		n.queue.mu.Unlock()
		n.do(&w)
		if !set && n.busy() {
			set = true
			timer.Reset(n.untilTick())
		}
		if spare = w.emptied(); !set {
			spare = round{}
		}
	}
}

// untilTick returns the time until the next tick. Without a lease there are none, and it returns a full interval.
func (n *Driver) untilTick() time.Duration {
	tick := n.opt.NodeTimeout / tickPart
	if left := n.ticked + tick - clock.Mono(); left > 0 {
		return left
	}
	return tick
}

// busy reports whether a tick is needed. One follows each round without a tick, to flush non-urgent output.
func (n *Driver) busy() bool {
	return !n.tick || n.txn.Busy() || n.calm.Len() > 0 || n.anyComing || len(n.begun)+len(n.early)+len(n.opening)+len(n.lanes.waiting) > 0
}

// maxKeptWork is the length up to which a round's slices are reused.
const maxKeptWork = 1 << 12

func (w *round) emptied() round {
	if len(w.messages) > maxKeptWork || len(w.begun) > maxKeptWork {
		return round{}
	}
	clear(w.calls)
	clear(w.messages)
	clear(w.begun)
	clear(w.tried)
	return round{calls: w.calls[:0], messages: w.messages[:0], begun: w.begun[:0], awaited: w.awaited[:0], tried: w.tried[:0], resumed: w.resumed[:0]}
}

// runRound processes one round. Its output is batched into one write per peer and one wake-up per event loop.
func (n *Driver) do(w *round) {
	for _, fn := range w.calls {
		fn()
	}
	now := clock.Mono()
	n.keys.ctx.Now = time.Now().UnixMilli()
	if !n.mayServe() {
		n.sendBack(w.begun)
		n.sendBackEarly()
		n.handBack(now)
		n.leaveLanes(now, false)
		n.late, n.unresumed, n.unheard = append(n.late, w.tried...), append(n.unresumed, w.resumed...), append(n.unheard, w.awaited...)
		n.finish()
		return
	}
	if n.adopted != n.m {
		n.adopt()
	} else if n.anyComing {
		n.gainComing()
	}
	if n.opt.Level() >= feature.Transactions {
		n.txn.Allow()
	}
	if n.tick = now >= n.ticked+n.opt.NodeTimeout/tickPart; n.tick {
		n.ticked = now
		n.txn.Tick(n.protocolTime(now))
		n.giveUp(now)
		n.sendBackEarly()
		n.leaveLanes(now, true)
		n.keys.times.tidy(n.txn)
	}
	if w.acked || n.tick {
		n.lookAtAcked()
	}
	n.lookAhead(w)
	for i := range w.messages {
		if !n.takeHeartbeat(&w.messages[i], now) {
			n.txn.Receive(w.messages[i])
		}
	}
	for _, b := range w.begun {
		n.start(b, now)
	}
	n.beginBatches(now)
	for _, id := range w.resumed {
		n.txn.Resume(id)
	}
	n.knock(w.awaited)
	if len(n.unheard) > 0 {
		n.knock(n.unheard)
		n.unheard = nil
	}
	n.closeOpenings(w.tried)
	if len(n.late)+len(n.unresumed) > 0 {
		n.closeOpenings(n.late)
		for _, id := range n.unresumed {
			n.txn.Resume(id)
		}
		n.late, n.unresumed = nil, nil
	}
	if n.lanes.due() { // a group has ended; start the next in a new round, for fairness
		n.put(func(*round) {})
	}
	n.publishProgress()
	n.finish()
}

// prefetchSlots limits the prefetched slots per request.
const aheadSlots = 4

// lookAhead prefetches the slot state that a round needs, so that the cache misses overlap.
func (n *Driver) lookAhead(w *round) {
	ask := func(slot uint16) {
		prefetch.Line(unsafe.Pointer(&n.m.Slots[slot]))
		n.opt.Log.Prefetch(slot)
	}
	for i := range w.messages {
		if m := &w.messages[i]; m.Kind == txn.Reserve || m.Kind == txn.Save || m.Kind == txn.Ask || m.Kind == txn.Answer {
			ask(m.Slot)
		}
	}
	for _, b := range w.begun {
		list := b.slots
		if b.work != nil {
			list = b.work.Slots()
		}
		for _, slot := range list[:min(len(list), aheadSlots)] {
			ask(slot)
		}
	}
}

// finish flushes a round's output.
func (n *Driver) finish() {
	n.giveBack()
	for _, p := range n.peers {
		p.flush(n.tick)
	}
	if n.keys.soon || n.tick {
		n.keys.soon = false
		n.opt.Log.Flush()
	}
	n.opt.Stats.Publish()
	for _, l := range n.loops {
		l.flush()
	}
}
