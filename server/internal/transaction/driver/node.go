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

// Options are what a [Driver] is made of. All must be set.
type Options struct {
	Self        ring.NodeID
	NodeTimeout time.Duration
	Context     context.Context // ends when the node closes
	Go          func(func())    // runs a function on a goroutine of its own, for whose end the node waits when it closes
	Logger      *slog.Logger
	Keyspace    *store.Keyspace
	Table       *command.Table
	Commands    command.Node        // what commands ask of the node
	Watcher     command.Watcher     // notes changes of watched keys
	Stats       *stats.CommandStats // the driver's own
	Log         Log
	Leased      func() bool          // the node may serve now
	Healthy     func() bool          // every slot has a primary that serves, and that this node reaches
	Newest      func() *ring.Map     // the map that the lease is for
	Level       func() int           // the protocol level that all nodes speak; 0 = not known
	Hold        func() time.Duration // how long a request waits for slots that nobody serves
	BusyAfter   func() (ms int64)    // how long a script may have slots before others who want them are refused
	Dial        bus.Dialer
	Unreachable func(id ring.NodeID, addr string, err error) // logs that dials have failed for a while
	WakeAll     func()                                       // has event loops try again what they hold
	Waiters     func() *command.Waiters                      // commands that wait for keys; asked for by Start
	Scripts     func() *registry.Registry                    // what clients have loaded; asked for by Start
	Relief      func() bool                                  // see command.Ctx.Relief
	CatchUp     func(slot uint16) (more bool)                // does what expiry and eviction could not do while the slot was taken

	ErrPanicked string                              // the reply to a command over which the node panics
	Panicked    func(c *command.Ctx, by request.ID) // logs it, and answers a client of this node; by is zero if there is none
}

// Driver is a node's part in transactions over several nodes. Its methods may be called by any goroutine.
type Driver struct {
	opt     Options
	queue   queue
	loops   []*Loop
	long    longWork
	passing passing

	driver
}

// driver is what only the driver's goroutine touches.
type driver struct {
	txn       *txn.StateMachine
	keys      keys
	lanes     lanes
	progress  progress
	m         *ring.Map
	own       ring.SlotSet        // slots that this node is primary of
	coming    ring.SlotSet        // the map gives them to this node, but their copies have not been compared yet
	anyComing bool                // there may be such
	released  ring.SlotSet        // the map still gives them to this node, but it has handed them over: see Release
	early     []*begun            // requests whose home is among the coming slots
	born      map[uint16]uint64   // see txn.Copy.Born; of own slots where it is not 0
	begun     map[uint64][]*begun // by the number of their id: a few may have the same one
	number    uint64              // of the last request that had no id
	origin    uint64              // of such ids
	unsafe    slots.Table[waited] // slots whose log has places that replicas have not passed
	calm      slots.Table[waited] // the same, where nobody is in a hurry
	opening   map[uint16]*opening // slots that are open to commands
	opened    []*opening          // in this round
	late      []*opening          // that ended while the node had no lease
	unheard   []uint16            // taken slots that others have wanted meanwhile
	unresumed []writeid.ID        // works that could tell more meanwhile
	peers     map[ring.NodeID]*peer
	adopted   *ring.Map    // that the protocol goes by: an older one where the node had no lease when m came
	left      *ring.Map    // of the last Leave: m, or the one that comes next
	checked   [2]*ring.Map // m and the newest map, when mayServe last found that they agree
	ticked    time.Duration
	tick      bool // this round looks at the time
}

// Bounds of the queue.
const (
	maxMessages = 1 << 16  // of other nodes
	maxBytes    = 64 << 20 // in them; a single larger one may pass it
	// MaxBegun is how many requests may be under way at their home. Others wait in their sessions.
	MaxBegun = 1 << 14
)

// queue is what waits for the driver.
type queue struct {
	wake chan struct{} // has room for one

	mu struct {
		sync.Mutex // a leaf: it is taken under locks of slots
		round
		closed bool
	}
}

// round is what one round of the driver does.
type round struct {
	calls    []func() // each ends with somebody being told
	messages []txn.Message
	bytes    int // in them
	begun    []*begun
	awaited  []uint16 // taken slots that others want
	tried    []*opening
	resumed  []writeid.ID // requests whose work can tell more
	acked    bool
}

// New is a node without slots.
func New(opt Options) *Driver {
	n := &Driver{opt: opt}
	n.queue.wake = make(chan struct{}, 1)
	n.begin()
	opt.Keyspace.OnAwaited(func(slot uint16) { n.put(func(w *round) { w.awaited = append(w.awaited, slot) }) })
	return n
}

// Start begins to work, once all loops have been added.
func (n *Driver) Start() {
	n.keys.ctx.Waiters = n.opt.Waiters()
	env := n.keys.ctx.Env
	env.Scripts, env.Serves = n.opt.Scripts(), noSlot // in a batch, scripts may use only the slots of their keys
	n.keys.inBatch = command.NewCtx(env)
	n.opt.Go(n.drive)
}

// put gives the driver something to do.
func (n *Driver) put(add func(w *round)) {
	n.queue.mu.Lock()
	add(&n.queue.mu.round)
	n.queue.mu.Unlock()
	select {
	case n.queue.wake <- struct{}{}:
	default: // it has not taken what came before
	}
}

// call has the driver call a function, and returns when it has, or the node closes.
func (n *Driver) call(fn func()) {
	done := make(chan struct{})
	n.put(func(w *round) { w.calls = append(w.calls, func() { fn(); close(done) }) })
	select {
	case <-done:
	case <-n.opt.Context.Done():
	}
}

// Acked says that replicas have acknowledged something.
func (n *Driver) Acked() {
	if n.keys.waits.Load() {
		n.put(func(w *round) { w.acked = true })
	}
}

// GoOn says that a work which has answered txn.Later can tell more. Any goroutine may call it.
func (n *Driver) GoOn(id writeid.ID) { n.put(func(w *round) { w.resumed = append(w.resumed, id) }) }

// Named is a work that has to know what GoOn calls it. Name comes before all else.
type Named interface{ Name(id writeid.ID) }

// Ended is a work that has to know when its transaction is over, or given up.
type Ended interface{ End() }

// tickPart is how often in a node timeout the protocol looks at the time while anything goes on.
const tickPart = 16

// drive is the driver.
func (n *Driver) drive() {
	tick := n.opt.NodeTimeout / tickPart
	timer := time.NewTimer(tick)
	defer timer.Stop()
	var spare round
	set := true // the timer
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

// untilTick is how long it is until the next tick. A node without a lease has none, and looks again as often.
func (n *Driver) untilTick() time.Duration {
	tick := n.opt.NodeTimeout / tickPart
	if left := n.ticked + tick - clock.Mono(); left > 0 {
		return left
	}
	return tick
}

// busy reports whether a tick is needed. One follows each round that had none, because it sends what is not urgent.
func (n *Driver) busy() bool {
	return !n.tick || n.txn.Busy() || n.calm.Len() > 0 || n.anyComing || len(n.begun)+len(n.early)+len(n.opening)+len(n.lanes.waiting) > 0
}

// maxKeptWork is for how many messages the queue keeps room, while anything goes on.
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

// do does what has come. What it has to say leaves at its end: one write to each node, and one word to each event loop.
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
	if n.lanes.due() { // a batch has ended since. Others have their turn before the next one
		n.put(func(*round) {})
	}
	n.publishProgress()
	n.finish()
}

// aheadSlots is how many slots of a request the driver looks at in advance.
const aheadSlots = 4

// lookAhead has the processor ask for the memory of the slots that a round needs. So it waits for all of them together.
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

// finish sends what the round has to say.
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
