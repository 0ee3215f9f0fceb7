package command

import (
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Ctx is one execution of one command. The caller fills it, calls [Ctx.Run] or [Ctx.RunPart], and takes the reply from
// Out.B. The same Ctx is used for the next command, so handlers must keep nothing of it.
type Ctx struct {
	Caller // set with [Ctx.SetCaller]

	Args [][]byte    // the name first; valid during the call only
	Out  resp.Writer // the reply goes here; the caller lends B and takes it back
	Now  int64       // unix milliseconds; the same throughout the command
	Slot uint16      // slot of the first key, where the row has keys
	Row  *Row

	KS     *store.Keyspace
	SlotOf func(key []byte) uint16
	Owned  func(slot uint16) bool // is this node the serving primary of slot now; for Everywhere rows, which are for no other slots
	Cover  *slots.Set             // what Owned says, where that does not change meanwhile; nil = it is asked
	Alone  bool                   // is this part the whole of the command: no other node has one
	Still  func(slot uint16) bool // has it been since Owned was last asked, which was of this slot; nil = slots do not move meanwhile
	Leave  func(slot uint16)      // is told of a slot that a transaction has, so that it is done later; nil = none has any
	Anew   func()                 // forgets what Still has said, as the part begins once more; nil where Still is
	Conn   Conn                   // nil for a command that another node sent
	Node   Node
	Table  *Table

	Request RequestID // where it may come twice
	Once    Once      // who keeps it from being applied twice; nil = nobody
	// Good, where it is not nil, reports whether a slot has the replicas that min-replicas-to-write asks for: else no row that writes runs.
	Good func(slot uint16) bool

	Relief func() bool // do other nodes make room here, so that a write need not be refused; nil = they never do

	Takes bool // the run belongs to the transaction that has taken its slots
	// Imaged, where it is not nil, says that the run finds only images of its keys: see image.go. SORT asks it whether that of a key is there to which a pattern
	// leads, or with a field that field of a hash. The reply has no meaning if one was not.
	Imaged func(key, field []byte) bool

	NoBlock bool     // commands that would wait reply as at their time-out
	Waiters *Waiters // of the node; nil = no command may wait
	// Beside, where it is not nil, takes a place for work beside the loop, and so much of the workroom, in bytes; false: there is none. See [Ctx.HasLeft].
	Beside func(room int64) bool
	// StampOf answers the stamp of a slot, under its lock; nil = no write leaves its work. Prepared is what a worker has made for this run.
	StampOf  func(slot uint16) Stamp
	Prepared *Prepared
	Watcher  Watcher                // notes changes of watched keys
	Stats    Recorder               // counts the commands of transactions; nil = nobody does
	Workroom *Workroom              // for runs beside the loops; nil = they take what they need
	Scripts  *registry.Registry     // what clients have loaded
	Serves   func(slot uint16) bool // may a script touch keys of the slot here now; nil = of any
	Notes    *Notes                 // gets what keys were before the run changed them; nil = nobody wants to take it back

	Loop  any           // names the event loop that serves whom the run makes ready
	Home  func(*Waiter) // takes a waiter that has been served to its loop; called on any goroutine, without locks
	Ready []*WaitQueue  // whom this run has made ready: the caller takes them, and has them served; see [Ctx.Serve]

	onCopies      bool // see RunOnCopies
	inTransaction bool // the command is a part of one: all keys are locked
	inScript      bool // a script has called it
	full          bool // memory was over its limit when the run began, and no key could be evicted

	rest *Rest
	room int64 // bytes of the workroom that the run has

	held   store.LockSet // the locks of a run that may have several keys
	more   moreSlots     // see More
	script *scriptRun    // of this Ctx; nil until the first
	multi  scriptsNotes

	draws   draws
	eff     effectState
	wait    waitState
	pos     []int       // scratch: key positions
	locked  []uint16    // see Locked
	slots   []uint16    // scratch: of a request that may come twice
	fetched []store.Ref // scratch: see fetch
	popArgs [][]byte    // scratch: what SPOP emits
	elem    [1][]byte   // scratch: what is pushed to a list
	scores  []float64   // scratch: those of ZADD
	hll     []byte      // scratch: a HyperLogLog that is changed
	stream  streamScratch
}

// Waiting returns the waiter that the last run of a Blocking row has left instead of a reply; nil if it has replied.
func (c *Ctx) Waiting() *Waiter {
	w := c.wait.waiter
	c.wait.waiter = nil
	return w
}

// IsOver reports whether the last run has ended its command: it has left no work, and does not wait.
func (c *Ctx) IsOver() bool { return c.rest == nil && c.wait.waiter == nil }

// ReplyMode is what CLIENT REPLY set.
type ReplyMode uint8

// The reply modes.
const (
	ReplyOn ReplyMode = iota
	ReplyOff
	ReplySkip // the next command's reply only
)

// Conn is a session, as the connection family needs it. All methods are called on the session's loop.
type Conn interface {
	ID() uint64
	Name() string
	SetName(name string)
	SetLib(name, ver string)
	DB() int
	SetDB(db int)
	SetProto(proto int)
	User() string
	Authenticated() bool
	SetAuthenticated(user string)
	Denied(user string)       // somebody tried to log in as user, and must not
	SetReplyMode(m ReplyMode) // takes effect with the next command; CLIENT REPLY OFF and SKIP append no reply themselves
	SetReadOnly(on bool)
	SetAsking()
	SetNoEvict(on bool)
	SetNoTouch(on bool)
	CloseAfterReply()
	Reset() // what RESET does to the session besides its reply
	Info() ClientInfo
}

// ClientInfo is one line of CLIENT LIST.
type ClientInfo struct {
	ID               uint64
	Addr, LAddr      string
	FD               int
	Name             string
	AgeSec, IdleSec  int64
	Flags            string // "N", "r" for READONLY, "b", "U" for a unix socket ...
	DB               int
	QBuf, QBufFree   int // bytes
	OBL, OLL, OMem   int // bytes, count, bytes
	TotMem           int
	Events           string // "r", "rw"
	Cmd              string // last command, "client|list"
	User             string
	LibName, LibVer  string
	Proto            int
	InMulti          bool
	Queued, MultiMem int // commands since MULTI, and bytes of them
	Watched          int // keys of WATCH
	NoEvict, NoTouch bool
	Sub, PSub, SSub  int    // subscriptions
	Redirect         int64  // what CLIENT GETREDIR answers, plus 1
	Type             string // "normal" or "pubsub"
	Shard            bool   // it asks about its node alone, as at the shard port
}

// Run executes row on this node. For rows with keys the caller has set c.Slot and checked that the node serves them all.
// Everywhere rows are run by [Ctx.RunPart], one part on each node, and joined by [Ctx.Join].
func (c *Ctx) Run(row *Row) {
	c.Row, c.locked = row, c.locked[:0]
	c.more.reset()
	c.full = row.Flags&(Write|DenyOOM) != 0 && !c.makeRoom()
	if c.full && row.Has(DenyOOM) && !c.Request.Repeat {
		replyRefusal(c, row, resp.ErrOOM)
		return
	}
	if !c.Request.Repeat && !c.mayWrite(row) { // of a repeat it is not known yet whether anything is written
		replyRefusal(c, row, resp.ErrNoReplicas)
		return
	}
	c.begin(row)
	switch {
	case row.Flags&SelfLock != 0 || row.keyed == keyNone:
		row.Fn(c)
		c.CollectAll()
	case row.keyed == keyOne:
		c.KS.LockSlot(c.Slot)
		if c.KS.AnyTaken() && c.meets(c.Slot) {
			c.KS.UnlockSlot(c.Slot)
			return
		}
		if row.Flags&Write == 0 || c.Request.Repeat || hasRoom(c, row, c.KS.SetOf(c.Slot)) {
			c.perform(row)
		}
		c.collect(c.KS.SetOf(c.Slot))
		c.KS.UnlockSlot(c.Slot)
	default:
		c.runMany(row)
	}
}

// RunPart executes this node's part of an Everywhere row.
func (c *Ctx) RunPart(row *Row) {
	c.Row = row
	if c.Good != nil && row.Has(Write) && !c.ownGood() {
		c.Out.Error(resp.ErrNoReplicas)
		return
	}
	c.begin(row)
	row.PartFn(c)
	c.CollectAll()
}

// Delegate lets the running handler answer with the handler of another command, which must have no keys.
func (c *Ctx) Delegate(row *Row, args [][]byte) {
	outer := c.Args
	c.Args = args
	row.Fn(c)
	c.Args = outer
}

// mayWrite reports whether, if the row writes, the slots of all its keys have enough replicas.
func (c *Ctx) mayWrite(row *Row) bool {
	if c.Good == nil || !row.Has(Write) || row.Has(scripted) || c.Table.OnlyLooks(row, c.Args) { // what a script writes is seen when it does
		return true
	}
	if row.keyed == keyOne {
		return c.Good(c.Slot)
	}
	pos, err := row.KeyPositions(c.Args, c.pos[:0])
	if cap(pos) <= keepPositions {
		c.pos = pos[:0]
	}
	if err != nil {
		return true // the run says what is wrong
	}
	for _, i := range pos {
		if !c.Good(c.SlotOf(c.Args[i])) {
			return false
		}
	}
	return true
}

// ownGood reports whether all slots of this node have enough replicas.
func (c *Ctx) ownGood() bool {
	for slot := range uint16(store.Slots) {
		if c.Owned(slot) && !c.Good(slot) {
			return false
		}
	}
	return true
}

func (c *Ctx) runMany(row *Row) {
	c.wait.waiter, c.wait.asked = nil, false
	set, ok := c.lockSet(row)
	if !ok {
		return
	}
	if row.Has(allSlots) {
		set = everyLock
	}
	c.KS.Lock(set)
	if c.KS.AnyTaken() && c.meetsAny(row) {
		c.KS.Unlock(set)
		return
	}
	c.held = set
	if row.Flags&Write == 0 || c.Request.Repeat || hasRoom(c, row, set) {
		c.perform(row)
	}
	if c.wait.asked {
		joinQueues(c, set)
	}
	c.collect(c.held) // a script may have taken more
	c.KS.Unlock(c.held)
}

// lockSet is the set of the locks of all keys, or false after an error reply.
func (c *Ctx) lockSet(row *Row) (set store.LockSet, ok bool) {
	pos, err := row.KeyPositions(c.Args, c.pos[:0])
	if cap(pos) <= keepPositions {
		c.pos = pos[:0]
	}
	if err != nil {
		c.Out.Error(err.Error())
		return 0, false
	}
	if c.locked = c.locked[:0]; cap(c.locked) > keepPositions {
		c.locked = nil
	}
	for n, i := range pos {
		slot := c.SlotOf(c.Args[i])
		set |= c.KS.SetOf(slot)
		c.locked = append(c.locked, slot)
		if len(pos) > 1 && n < maxFetched {
			c.fetch(slot, c.Args[i], n == min(len(pos), maxFetched)-1)
		}
	}
	return set, true
}

// maxFetched is how many keys of one command are fetched ahead. They should still be in the processor's second cache when
// their turn comes.
const maxFetched = 8 * store.MaxFetch

// fetch has lookups wait together: see [store.Keyspace.Fetch].
func (c *Ctx) fetch(slot uint16, key []byte, last bool) {
	c.fetched = append(c.fetched, c.KS.Ref(slot, c.DB, key))
	if last || len(c.fetched) == store.MaxFetch {
		c.KS.Fetch(c.fetched)
		clear(c.fetched) // the keys are the caller's
		c.fetched = c.fetched[:0]
	}
}

// Locked returns the slots of the keys that the last run has locked, one for each key, if the row may have several keys.
// It is valid until the next run. A row with OneKey has only c.Slot.
func (c *Ctx) Locked() []uint16 { return c.locked }

// keepPositions is for how many key positions a Ctx keeps memory. Commands have few keys, and one with a million must
// leave nothing behind.
const keepPositions = 1024

// EvictBudget limits how long eviction may hold up a command or other work. It equals Redis's maxmemory-eviction-tenacity
// of 10.
const EvictBudget = 500 * time.Microsecond

// LacksMemory reports whether a command that needs memory would be refused now.
func (c *Ctx) LacksMemory() bool { return !c.makeRoom() }

// makeRoom evicts keys before a write if memory is over its limit. It returns false if no key may be evicted; then
// commands that need memory are refused. It returns true if only the time was too short, because the next writes go on
// evicting.
//
// Redis does this before reads as well. Here reads do not check, and the node's background work evicts what the last write
// has left over the limit.
func (c *Ctx) makeRoom() bool {
	if c.Node == nil {
		return true
	}
	limit := c.Node.MaxMemory()
	if limit <= 0 || !c.KS.OverMemory(limit) {
		return true
	}
	return c.KS.Evict(c.Now, limit, EvictBudget, c.Owned) != store.EvictNothing || c.Relief != nil && c.Relief()
}

// Node is what data commands need of their node. Any goroutine may call its methods. The administrative commands
// require more of the same value: see admin.Node.
type Node interface {
	News() *broker.Broker // brings messages to subscribers
	MaxMemory() int64     // bytes, 0 = no limit
}

// Recorder counts the commands that transactions and scripts run. It belongs to one goroutine.
type Recorder interface {
	Begin(row *Row)                                                // a call starts
	Ran(row *Row, args [][]byte, reply []byte, took time.Duration) // it has ended
	Reject(row *Row, reply []byte)                                 // a call was refused; row is nil if unknown
	// PassedOn says whether the script that is ending returns the error of its last command, which is already counted.
	PassedOn(bool)
}
