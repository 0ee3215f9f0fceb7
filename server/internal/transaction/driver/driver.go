package driver

import (
	"context"
	"log/slog"
	"sync/atomic"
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
	"github.com/ringcache/ringcache/server/internal/netloop"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/store"
)

// Options configure a [Driver]. All fields are required.
type Options struct {
	Self           ring.NodeID
	NodeTimeout    time.Duration
	Context        context.Context // ends when the node closes
	Go             func(func())    // starts a goroutine that the node waits for when it closes
	Logger         *slog.Logger
	Keyspace       *store.Keyspace
	Table          *command.Table
	Commands       command.Node
	Watcher        command.Watcher
	Stats          *stats.CommandStats      // used only by the driver
	CoAccess       *stats.UndeclaredSampler // used only by the driver
	Log            Log
	Leased         func() bool          // whether the node holds a lease
	Healthy        func() bool          // whether every slot has a reachable, serving primary
	Newest         func() *ring.Map     // the node's newest cluster map, which may be ahead of the driver's
	Level          func() int           // the cluster's protocol level, or 0 if unknown
	Hold           func() time.Duration // --hold: how long a request may wait for a slot
	BusyAfter      func() (ms int64)    // busy-reply-threshold
	Dial           bus.Dialer
	Unreachable    func(id ring.NodeID, addr string, err error) // logs persistent dial failures
	WakeAll        func()                                       // makes the event loops retry held requests
	Waiters        func() *command.Waiters                      // blocked commands; called once by Start
	Scripts        func() *registry.Registry                    // called once by Start
	ReplicaFull    *atomic.Pointer[ring.SlotSet]                // passed on to command.Env
	RemoteEviction func() bool                                  // the remote eviction hook of command.Env
	// MustAwaitEviction reports whether a write of that size must wait for memory to be freed.
	MustAwaitEviction func(bytes int) bool
	// MemoryLags reports whether keys must be evicted before more large input arrives.
	MemoryLags func() bool
	// CatchUp runs the expiry and eviction that a slot missed while it was locked.
	CatchUp func(slot uint16) (more bool)

	ErrPanicked string // the reply to a command that panics
	// Panicked logs a panic on an event loop, or the goroutine if on is nil. by is the local request to fail, if any.
	Panicked func(on *netloop.Loop, c *command.Ctx, by request.ID)
}

// Driver runs a node's distributed transactions. Its methods are safe for concurrent use unless noted.
type Driver struct {
	opt     Options
	queue   queue
	runner  runner
	loops   []*Loop
	long    longWork
	bypass  bypass
	arrived atomic.Int64 // bytes of peer messages that are incomplete, queued or in the running round
	active  atomic.Bool  // the last round has left slots locked
	// shortestTimeout is the shortest node timeout in the adopted map, or 0 before the first.
	shortestTimeout atomic.Int64

	driver
}

// driver is the state that belongs to whoever runs the current round.
type driver struct {
	txn          *txn.StateMachine
	store        txnStore
	groups       groupQueue
	primary      func(slot uint16) int // Driver.Primary, bound once
	progress     progress
	m            *ring.Map
	own          ring.SlotSet                   // slots that this node is primary of
	promoting    ring.SlotSet                   // new primary slots that cannot run transactions yet
	anyPromoting bool                           // promoting may be non-empty
	released     ring.SlotSet                   // slots given up for a handoff that is still pending
	early        []*pendingRequest              // requests whose first slot is in promoting
	resetTerms   map[uint16]uint64              // by slot: the last term in which it restarted empty, if any
	requests     map[requestKey]*pendingRequest // unfinished requests, including the members of groups
	number       uint64                         // last number issued by newLocalID
	low          uint64                         // at most the lowest of those numbers that is in use
	origin       uint64                         // writeid.ID.Origin of the IDs from newLocalID
	txnOrigin    uint64                         // txn.ID.Origin of the transactions that this node coordinates
	urgentAcks   slots.Table[ackWait]           // slots whose replication a client waits for
	lazyAcks     slots.Table[ackWait]           // slots with unreplicated entries that no client waits for
	lazyPollAt   int                            // length of lazyAcks at which to poll it
	turns        map[uint16]*turn               // slots reserved for commands outside transactions
	newTurns     []*turn                        // entries of turns not yet announced to the event loops
	endedTurns   []*turn                        // from round; this and the next two accumulate while there is no lease
	awaited      []uint16
	resumed      []writeid.ID
	peers        map[ring.NodeID]*peer
	adopted      *ring.Map    // the state machine's map; lags m without a lease
	incoming     *ring.Map    // map of the last BeforeMap: m or its successor
	checked      [2]*ring.Map // last m and newest map that mayServe accepted
	roundStart   time.Duration
	ticked       time.Duration
	tick         bool // this round runs the protocol's timers
}

// New returns a driver without slots.
func New(opt Options) *Driver {
	n := &Driver{opt: opt}
	n.queue.wake = make(chan struct{}, 1)
	n.init()
	opt.Keyspace.OnContended(func(slot uint16) { n.put(func(w *round) { w.awaited = append(w.awaited, slot) }) })
	return n
}

// Start starts the driver's goroutine. All loops must have been added.
func (d *Driver) Start() {
	d.store.ctx.Waiters = d.opt.Waiters()
	env := d.store.ctx.Env
	env.Scripts = d.opt.Scripts()
	env.Serves = func(uint16) bool { return false } // a script that runs whole may use only its declared slots
	d.store.groupCtx = command.NewCtx(env)
	d.opt.Go(d.drive)
}

// call runs fn on the driver's goroutine, and waits until it has run or the node closes.
func (d *Driver) call(fn func()) {
	done := make(chan struct{})
	d.put(func(w *round) { w.calls = append(w.calls, func() { fn(); close(done) }) })
	select {
	case <-done:
	case <-d.opt.Context.Done():
	}
}

// Resume continues a transaction whose work has returned txn.Later.
func (d *Driver) Resume(id writeid.ID) { d.put(func(w *round) { w.resumed = append(w.resumed, id) }) }

// IDSetter is a txn.Work that needs its ID for Resume. SetID is called before Begin.
type IDSetter interface{ SetID(id writeid.ID) }

// Ender is a txn.Work that must be notified when its transaction finishes or is abandoned.
type Ender interface{ End() }

// runRound processes one round. Its output is batched into one write per peer and one wake-up per event loop.
func (d *Driver) runRound(w *round) {
	for _, fn := range w.calls {
		fn()
	}
	now := clock.Mono()
	d.roundStart, d.store.ctx.Now = now, time.Now().UnixMilli()
	d.store.wholeTime, d.store.small = 0, d.store.small[:0]
	d.endedTurns, d.resumed, d.awaited = append(d.endedTurns, w.endedTurns...), append(d.resumed, w.resumed...), append(d.awaited, w.awaited...)
	if !d.mayServe() {
		d.sendBack(w.requests)
		d.sendBackEarly()
		d.cancelTimedOut(now)
		d.finish()
		return
	}
	if d.adopted != d.m {
		d.adopt()
	} else if d.anyPromoting {
		d.finishPromotions()
	}
	if d.opt.Level() >= feature.Transactions {
		d.txn.Enable()
	}
	if d.tick = d.runner.loop == nil && now >= d.ticked+d.timeout()/tickDivisor; d.tick {
		d.ticked = now
		d.txn.Tick(d.protocolTime(now))
		d.advanceLow()
		d.failTimedOut(now)
		d.withdrawChannelLocks(now)
		d.failInDoubt(now)
		d.sendBackEarly()
		d.expireGroups(now)
	}
	if w.acked || d.tick {
		d.pollAcks()
	}
	d.txn.RunDeferred()
	d.lookAhead(w)
	for i := range w.messages {
		if !d.handleHeartbeat(&w.messages[i], now) {
			d.txn.Receive(&w.messages[i])
		}
	}
	for _, b := range w.requests {
		d.start(b, now)
	}
	d.startGroups(now)
	for _, id := range d.resumed {
		d.txn.Resume(id)
	}
	d.requestTurns(d.awaited)
	d.endTurns(d.endedTurns)
	d.endedTurns, d.resumed, d.awaited = nil, nil, nil
	if d.groups.due() { // a group has ended; start the next in a new round, for fairness
		d.queue.pending.Store(true)
	}
	d.publishProgress()
	d.finish()
}

// prefetchSlots limits the prefetched slots per request.
const prefetchSlots = 4

// lookAhead prefetches the slot state that a round needs, so that the cache misses overlap.
func (d *Driver) lookAhead(w *round) {
	ask := func(slot uint16) {
		prefetch.Line(unsafe.Pointer(&d.m.Slots[slot]))
		d.opt.Log.Prefetch(slot)
	}
	for i := range w.messages {
		switch m := &w.messages[i]; m.Kind {
		case txn.MsgLock, txn.MsgRun, txn.MsgPrepare, txn.MsgQuery, txn.MsgStatus:
			ask(m.Slot)
		}
	}
	for _, b := range w.requests {
		list := b.declared()
		for _, slot := range list[:min(len(list), prefetchSlots)] {
			ask(slot)
		}
	}
}

// finish flushes a round's output.
func (d *Driver) finish() {
	d.unlockSlots()
	d.active.Store(d.opt.Keyspace.AnyTxnLocked())
	d.flushPeers(d.tick)
	if (d.store.urgent || d.tick) && d.runner.loop == nil { // an event loop flushes at the end of its batch
		d.opt.Log.Flush()
	}
	d.store.urgent = false
	d.store.rd.Release()
	d.opt.Stats.Publish()
	d.flushTally()
	for _, l := range d.loops {
		l.flush()
	}
}
