package command

import (
	"sync/atomic"
	"time"

	"github.com/ringcache/ringcache/internal/slots"
	"github.com/ringcache/ringcache/server/internal/command/acl"
	"github.com/ringcache/ringcache/server/internal/push/broker"
	"github.com/ringcache/ringcache/server/internal/scripting/registry"
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// Env is what commands may use of their node. It is set when a [Ctx] is made. KS, SlotOf and Table are required, and
// Node by administrative commands. Leaving another field zero turns its feature off.
type Env struct {
	// Any goroutine may use these fields, so [Ctx.Fork] keeps them.
	KS      *store.Keyspace
	SlotOf  func(key []byte) uint16
	Table   *Table
	Node    Node
	Scripts *registry.Registry      // scripts and functions that clients have loaded
	StampOf func(slot uint16) Stamp // detects changes to a slot during offloaded work; called under the slot's latch

	// Owned reports whether this node serves the slot. AllPrimaries commands skip other slots.
	Owned func(slot uint16) bool
	// Serves reports whether a script may use a slot that it has not declared. nil allows all slots.
	Serves     func(slot uint16) bool
	SingleNode func() bool // reports whether the cluster has no other node; nil means that it may
	WriteGuard WriteGuard
	Dedup      Deduplicator

	// Memory and long work.
	RemoteEviction func() bool // reports whether remote eviction frees memory here, so that a write may proceed
	WorkBudget     *WorkBudget // memory budget of offloaded work; nil is unlimited
	// ReplicaFull, if set, has the slots with a replica that is out of memory, or nil.
	ReplicaFull *atomic.Pointer[slots.Set]
	// ReserveOffload tries to reserve a permit and bytes of the memory budget. If it is nil, handlers work inline.
	ReserveOffload func(bytes int64) Admission
	MayRestart     func() bool // reports whether a long write may restart as a transaction: see sliced.go
	SkipHints      func() bool // reports whether all nodes know the effects of a sliced LREM
	Pause          func() bool // called between slices, without latches; false means that a rollback follows
	ReplyCopies    func() int  // returns how often the current reply will be in memory on its way; nil means once

	// Blocking commands.
	Waiters       *Waiters      // the node's blocked commands; if nil, no command blocks
	NoBlock       bool          // a command that would block replies as if it had timed out
	Loop          any           // identifies the event loop that serves the waiters in Ready
	DeliverWaiter func(*Waiter) // returns a served waiter to its loop; called on any goroutine, without latches

	// Transactions.
	OwnsSlotLocks bool     // commands belong to the distributed transaction that holds their slot locks
	UndoLog       *UndoLog // records changes for rollback
	Watcher       Watcher  // tracks changes to keys under WATCH
	Stats         Recorder // counts the commands inside transactions and scripts
	// HasImage is set if KS holds only copies of keys fetched from other nodes (see image.go). It reports whether the
	// key or hash field that a SORT pattern names has been fetched. If one has not, the reply is meaningless.
	HasImage func(key, field []byte) bool

	// MemberRan is called after each member of a batch, under its latch, while the Ctx still holds the member's call.
	MemberRan func(m *BatchMember, reply []byte, took time.Duration)
}

// Call is the request that a [Ctx] executes.
type Call struct {
	Caller
	Row      *Row
	Args     [][]byte  // the command name, then its arguments; valid only during the call
	Slot     uint16    // slot of the first key, if the row has keys
	Hint     *KeyHint  // nil, or what is known of one key in Args
	Now      int64     // Unix milliseconds; constant during the command
	Conn     Conn      // the client's session; nil if the request came from another node
	Request  RequestID // set if the request may be retried
	Prepared *Prepared // the result that a worker has computed for this write

	// The remaining fields describe this node's share ("part") of a command that runs on all primaries.
	CoveredSlots *slots.Set        // the slots for which Owned is true, if they cannot change meanwhile
	OnlyPart     bool              // the command was sent to no other node, and this node joins the reply
	DeferSlot    func(slot uint16) // postpones a slot that a transaction has locked; nil if no slot is locked
	// StillOwned reports whether the slot that Owned has just accepted has been served here ever since. ResetOwned
	// clears that state when the part restarts. Both are nil if slots cannot move during the part.
	StillOwned func(slot uint16) bool
	ResetOwned func()
}

// Ctx executes commands, one at a time. The caller uses [Ctx.Load] and [Ctx.Execute], and finds the reply in
// Out.B. A Ctx is reused for the next command, so handlers must not retain any of it.
type Ctx struct {
	Env
	Call
	Out   resp.Writer  // receives the reply; the caller owns the buffer
	Ready []*WaitQueue // queues of blocked commands that this command has woken; the caller passes them to [Ctx.Serve]

	mode             mode
	needsTxn         bool // makes Execute return NeedsTransaction
	slotLocked       bool // makes Execute return Locked
	wantsIncremental bool
	outOfMemory      bool // maxmemory was exceeded at the start, and nothing could be evicted

	job        *Job
	budgetHeld int64 // bytes acquired from WorkBudget

	latches    store.LockSet // latches held by a multi-key command
	undeclared undeclaredSlots
	script     *scriptRun // nil until the first script runs
	txnScripts txnScriptState

	reply        replyState
	random       randomReply
	eff          effectState
	wait         waitState
	pos          []int // scratch: key positions
	latchedSlots []uint16
	slots        []uint16               // scratch: result of keySlots
	lookahead    *store.Lookahead       // allocated on first use
	Scratch      []byte                 // in which any handler may build a value; its contents last for one call
	typeScratch  [store.FirstOpaque]any // see ScratchOf
	batch        batchState
	stalls       uint32 // see Stalls
}

// NewCtx returns a Ctx for one goroutine.
func NewCtx(env Env) Ctx { return Ctx{Env: env} }

// Fork returns a Ctx that continues the current command on another goroutine, or later, within a memory budget. It
// has neither the arguments, which the caller reuses, nor anything that belongs to an event loop.
func (c *Ctx) Fork(budget *WorkBudget) Ctx {
	f := NewCtx(Env{
		KS: c.KS, SlotOf: c.SlotOf, Table: c.Table, Node: c.Node, Scripts: c.Scripts, StampOf: c.StampOf, WorkBudget: budget,
	})
	f.Row, f.Caller, f.Slot, f.Now, f.Out.Proto = c.Row, c.Caller, c.Slot, c.Now, c.Out.Proto
	return f
}

// Load sets the next call. conn is nil unless the client is connected to this node, slot is that of the first key,
// and the reply is appended to out. Load must stay small enough to be inlined.
func (c *Ctx) Load(caller Caller, conn Conn, args [][]byte, slot uint16, out []byte) {
	c.Caller, c.Conn, c.Args, c.Slot = caller, conn, args, slot
	c.Out.B, c.Out.Proto = out, int(caller.Proto)
}

// maxScratchBytes limits the buffer that KeepScratch keeps.
const maxScratchBytes = 256 << 10

// KeepScratch makes b the Scratch of later calls, unless it is large.
func (c *Ctx) KeepScratch(b []byte) {
	if cap(b) <= maxScratchBytes {
		c.Scratch = b[:0]
	}
}

// ScratchOf returns the buffers that the handlers of the core type t reuse between calls. They must all name the same
// T, and must not keep a slice of more than about [MaxScratchLen] elements, or a reference to an argument.
func ScratchOf[T any](c *Ctx, t store.Type) *T {
	s, ok := c.typeScratch[t].(*T)
	if !ok {
		s = new(T)
		c.typeScratch[t] = s
	}
	return s
}

// TakeWaiter returns and clears the waiter of the last command, or nil if the command did not block.
func (c *Ctx) TakeWaiter() *Waiter {
	w := c.wait.waiter
	c.wait.waiter = nil
	return w
}

// ReplyMode is the CLIENT REPLY setting.
type ReplyMode uint8

// The reply modes.
const (
	ReplyOn ReplyMode = iota
	ReplyOff
	ReplySkip // suppresses only the next command's reply
)

// Conn is the client session as connection commands see it. All methods are called on the session's event loop.
type Conn interface {
	ID() uint64
	Name() string
	SetName(name string)
	SetLib(name, ver string)
	SetDB(db int)
	SetProto(proto int)
	User() string
	Authenticated() bool
	SetAuthenticated(user *acl.User)
	AuthFailed(user string)
	// SetReplyMode takes effect with the next command. CLIENT REPLY OFF and SKIP append no reply themselves.
	SetReplyMode(m ReplyMode)
	SetReadOnly(on bool)
	SetAsking()
	SetCapa(letters string)
	SetNoEvict(on bool)
	SetNoTouch(on bool)
	SetImporter(on bool)
	CloseAfterReply()
	Reset() // resets the session state for RESET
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
	QBuf, QBufFree   int // input buffer: bytes used and free
	OBL, OLL, OMem   int // output: bytes in the fixed buffer, queued replies, and their bytes
	TotMem           int
	Events           string // socket events being polled: "r" or "rw"
	Cmd              string // the last command, such as "client|list"
	User             string
	LibName, LibVer  string
	Capa             string // a letter for each capability from CLIENT CAPA
	Proto            int
	InMulti          bool
	Queued, MultiMem int // number and bytes of the commands queued since MULTI
	Watched          int // number of watched keys
	NoEvict, NoTouch bool
	Sub, PSub, SSub  int    // numbers of channel, pattern and shard channel subscriptions
	Redirect         int64  // the reply of CLIENT GETREDIR, plus 1
	Type             string // "normal" or "pubsub"
	Shard            bool   // the client addresses only this node, as at the shard port
	TLS              bool
}

// Node is what data commands need of their node. Any goroutine may call its methods. The administrative commands
// require more of the same value: see admin.Node.
type Node interface {
	Broker() *broker.Broker
	Level() int       // the protocol level that all nodes speak
	MaxMemory() int64 // the bytes that keys may take now: at most maxmemory; 0 = no limit
	// MaxFootprint returns the bytes that the keyspace can take before the kernel may kill the process.
	MaxFootprint() int64
	// AskedDatabases returns the setting databases if it exceeds store.Databases, and otherwise 0.
	AskedDatabases() int
	Users() *acl.Users
	// ScriptUser returns the current rights of the user who sent a script, or nil if the script must not run. sender is
	// nil if the request did not name a user.
	ScriptUser(sender *acl.User) *acl.User
	ACLLog() *acl.Log
}

// Recorder counts the commands that transactions and scripts run. It belongs to one goroutine.
type Recorder interface {
	Begin(row *Row)
	UndoBegin(row *Row) // for a call that is rolled back, and will be counted again
	Ran(row *Row, args [][]byte, reply []byte, took time.Duration)
	// ChargeKeys records a command of a transaction for HOTKEYS.
	ChargeKeys(row *Row, args [][]byte, replyBytes int, took time.Duration)
	Reject(row *Row, reply []byte) // counts a call refused before it ran; row is nil for an unknown command
	// SetErrorPropagated is called when a script ends. propagated is true if the script's reply is the error of a
	// command that it called. That error was counted with the command, so the statistics must not count it again.
	SetErrorPropagated(propagated bool)
}
