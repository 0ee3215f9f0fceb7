package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// Flag is a set of command properties.
type Flag uint64

// The flags up to TouchesArbitraryKeys are those of Redis's COMMAND INFO. The others are internal.
const (
	Write                Flag = 1 << iota // changes the keyspace
	ReadOnly                              // reads keys, changes none
	DenyOOM                               // refused when memory is over the limit
	Admin                                 // administers the node
	PubSub                                // belongs to pub/sub
	NoScript                              // not allowed in scripts
	Blocking                              // may block the client
	Loading                               // allowed while loading
	Stale                                 // allowed on a stale replica
	SkipMonitor                           // not shown to MONITOR
	SkipSlowlog                           // not recorded in the slow log
	Asking                                // implies ASKING
	Fast                                  // takes constant or logarithmic time
	NoAuth                                // allowed before authentication
	MayReplicate                          // may replicate although not a write
	NoMandatoryKeys                       // keys may be absent
	NoMulti                               // not allowed inside MULTI
	MovableKeys                           // key positions depend on the arguments: see Row.Keys
	AllowBusy                             // allowed while a script runs
	NoAsyncLoading                        // not allowed during asynchronous loading
	TouchesArbitraryKeys                  // may touch keys that it was not given

	// Slow commands run on a worker goroutine, never on an event loop. They take latches themselves, briefly.
	Slow
	// SelfLock handlers take their own latches.
	SelfLock
	// FreesMemory commands are allowed in a full shard.
	FreesMemory
	// Protected commands are subject to enable-debug-command, which the client's node checks.
	Protected
	// WaitsForReplicas commands run after all earlier requests of the session, and produce a [ReplicaWait].
	WaitsForReplicas
	// StoresResult commands write a result computed from other keys; a call with only one key stores nothing. A worker
	// computes large results, so the client's next command must wait.
	StoresResult
	// MovesValue marks StoresResult commands that copy or rename a key. Nodes below protocol level 6 do not make the
	// client's next command wait for them.
	MovesValue
	// Pushes marks commands that add elements to a list, sorted set or stream. Queues announce work with them, so they
	// wait for earlier writes of their pipeline; package order has the rule.
	Pushes
	// NoQueue commands run immediately inside MULTI. The session itself runs those of the group "transactions".
	NoQueue
	// PauseExempt commands, like NoAuth commands, are not delayed by CLIENT PAUSE.
	PauseExempt
	// ClusterOnly commands are refused at the client port in standalone mode, as by a Redis without cluster support.
	ClusterOnly
	// PerShard marks AllPrimaries rows whose replies cluster-aware clients collect from each primary themselves. At its
	// shard port a node answers them for its own slots only.
	PerShard
	// AllNodes documents that a command acts on every node at the client port, and on one node at the shard port.
	AllNodes
	// ClusterWide documents that a command reads or changes state of the whole cluster, at either port.
	ClusterWide
	// Extension commands do not exist in Redis. Their Row.Since is a version of ringcache.
	Extension
	// Management commands are those of cachectl. They spend their time waiting for other nodes, off the event loop, so
	// the slow log and the latency monitor ignore them.
	Management
	TimeoutMillis  // the timeout of a Blocking row is in milliseconds, not seconds
	SysCmd         // COMMAND DOCS marks it as a system command
	AlwaysNotifies // with StoresResult: emits its keyspace event even if the destination does not change
	Amplifies      // a short call can allocate any amount of memory
	Superlinear    // the work can far exceed the size of the keys and arguments

	Sliced             // may remove many elements in slices
	Reclaims           // expiry and eviction are replicated as this command
	OverwritesFirstKey // replaces its first key, although its key spec, as in Redis, says that it also reads it
	ImageEffect        // recreates a key for a cross-node command, and then emits no keyspace event
	NotifiesMiss       // emits the key-miss event even as a step of a cross-node command

	allSlots      // locks all slots, whatever its keys
	scripted      // runs a script or a function
	bySHA         // with scripted: names the script by its SHA1
	callsFunction // with scripted: FCALL and FCALL_RO
	publishes     // publishes a message
	pairedArgs    // keys and values alternate after the name
	readsPatterns // may read keys that its patterns name: see Row.Patterns
	batch         // the internal request that carries a batch
	legacyBatch   // an older node's counterpart of a batch
)

// Route says which node runs a command.
type Route uint8

// The routes.
const (
	ByKey        Route = iota // runs on the primary of its keys' slots
	Local                     // runs on the node that received it
	AllPrimaries              // runs on every primary, and the replies are merged
)

// Split says how a command whose keys span several primaries is divided. Each part is a command of the same name.
type Split uint8

// The splits.
const (
	NoSplit    Split = iota // cannot be split
	SplitKeys               // keys follow the name; each part repeats the arguments behind them
	SplitPairs              // keys and values alternate after the name
	SplitGet                // the receiving node fetches each key by GET and runs Row.Gather on the raw replies
)

// Strategy says how a transaction runs a command whose keys span several primaries. Package planner implements it.
type Strategy uint8

// The strategies.
const (
	OnImages          Strategy = iota // fetch the values, run the command on the copies, and send its effects back
	InParts                           // send each primary the command for its keys; implied by SplitKeys and SplitPairs
	InPartsIfAbsent                   // set the keys in parts, after checking that none exists
	InPartsWithExpiry                 // set the keys in parts with one expiry time, after checking NX or XX
	InPartsIfValid                    // write in parts, after Row.Check has passed for each key
	MoveKey                           // transfer the value of the first key to the second
	MoveMember                        // remove a member from the first set, and add it to the second
	MoveElement                       // pop from the first list, and push to the second
	PopFirst                          // run the command on its first existing key
	PerStream                         // read each stream separately
)

// Join says how the replies of a split command are merged. An error in any part becomes the reply.
type Join uint8

// The joins.
const (
	JoinNone   Join = iota
	JoinSum         // add up the integer replies
	JoinOK          // reply +OK if every primary succeeded
	JoinKeys        // merge the array replies in key order
	JoinConcat      // concatenate the array replies
	JoinCustom      // call Row.JoinFn
)

// Func executes a command: it reads c.Args and appends exactly one reply to c.Out.
type Func func(c *Ctx)

// Row declares one command (or, in Sub, one subcommand).
type Row struct {
	Name  string // lower case; for a subcommand, without the container's name
	Arity int    // number of arguments, including command and subcommand names; -n means at least n
	Flags Flag
	Op    Op
	// Returns and Access correct what the flags and key specs imply. Most rows need neither.
	Returns Returns
	Access  Access
	entry

	// Key positions, as in COMMAND INFO. They are 0 if there are no keys. A negative LastKey counts from the end.
	FirstKey, LastKey, KeyStep int
	// Keys appends the key positions to dst, for commands that FirstKey, LastKey and KeyStep cannot describe.
	Keys func(args [][]byte, dst []int) ([]int, error)

	ACL   []string // categories beyond those that the flags imply, without '@'
	Tips  []string
	Specs []KeySpec // for COMMAND; ACLs apply the first to the first key, the last to the others
	Authorization

	Group, Summary, Since, Complexity string
	Params                            []Param // the syntax, for COMMAND DOCS and docs/reference/commands.md
	History                           [][2]string
	Deprecated                        Deprecation
	Note                              string // what differs from Redis, for docs/reference/commands.md

	// Needs returns the protocol level that all nodes must speak for this call, or 0; see level.go. It may be nil. args
	// has passed the arity check, but may be malformed otherwise.
	Needs func(args [][]byte) int

	Route Route
	Fanout

	Fn     Func                     // nil for containers, rows with only a PartFn, and commands that the session runs
	SlowIf func(args [][]byte) bool // reports whether to treat this call as Slow
	Sub    []*Row
	// Parse lets a worker decode a long argument 3 of a single-key write, on primaries and replicas. It may be nil, and
	// must depend only on args. See [Ctx.OffloadParse].
	Parse func(args [][]byte) any
	// BoundedIf reports whether a call is exempt from the flags Amplifies and Superlinear. It may be nil.
	BoundedIf func(args [][]byte) bool

	Block

	// ExtraBytes bounds the shard memory that a call may allocate because of the item's contents, in addition to its
	// arguments (see capacity.go). It may be nil.
	ExtraBytes func(c *Ctx, it store.Item) int
	// Grows returns the memory that a call needs beyond its arguments (see growth.go). It may be nil.
	Grows func(GrowthCall) Growth
	Edit  Edit

	ValueAt int // position of the argument that is stored verbatim as the key's value, or 0
	AddsAt  int // position of the key that gets elements for which clients may be blocked, or 0
	// Displaces reports whether a call may also update or remove a recently added element of the key at AddsAt. The
	// item may be missing, or of any type. Displaces may be nil.
	Displaces func(args [][]byte, it store.Item) bool
	Patterns  *KeyPatterns // set if a call may read keys that it does not name

	// The keyspace event for a StoresResult destination. The defaults are EventZset and the command's name.
	// The handlers of a ValueType may use Event for their own key.
	EventClass store.EventClass
	Event      string

	// Secret reports whether the slow log and MONITOR must redact argument i. It may be nil.
	Secret func(args [][]byte, i int) bool
	// Action describes a call of a keyless command for the log of operator actions. It may be nil.
	Action func(args [][]byte) Action
	// ReplicatedErrors lists the error replies after which Redis still replicates the call. Imports ignore them.
	ReplicatedErrors []string
}

// entry holds the fields of a row that the table computes.
type entry struct {
	keyed    keyMode
	simple   bool
	number   int
	rights   *rowRights
	fullName string // includes the container's name, as in "client|list"
	parent   *Row
	atomic   *Row
	subs     index // finds the rows of Row.Sub by name

	valueType *registeredType // nil unless the row belongs to a ValueType
}

// Deprecation says since which version of Redis a command is deprecated, and by what it is replaced.
type Deprecation struct{ Since, By string }

// Fanout says which primaries a command involves, how it is split, and how their replies are joined.
type Fanout struct {
	Split       Split
	Join        Join
	Strategy    Strategy
	MayBeAtomic bool // --atomic-multikey applies; see [Row.AtomicVariant]

	PartFn Func                         // runs an AllPrimaries command on this node's slots; takes its own latches
	JoinFn func(c *Ctx, parts [][]byte) // JoinCustom: merges the raw replies, without c.Args
	// ApplyFn applies an AllPrimaries write as an effect on c.Slot alone, under its latch.
	ApplyFn Func
	Gather  func(c *Ctx, replies [][]byte) // for SplitGet: computes the reply from each key's raw GET reply
	// Check, for InPartsIfValid, changes nothing. It replies with the error that Fn would give, or else with OK.
	Check Func
	// QueriesPeersIf reports whether a call without the Admin flag may wait for other nodes. It may be nil.
	QueriesPeersIf func(args [][]byte, standalone bool) bool
	// SlotArg extracts the slot of a keyless command that addresses one slot. The slot's primary runs the call, with
	// Ctx.Slot set. If ok is false, the receiving node runs it and replies with the error.
	SlotArg func(args [][]byte) (slot uint16, ok bool)
}

// Block describes a blocking command.
type Block struct {
	// TimeoutAt returns the position of the timeout among the arguments, or 0 if this call does not block.
	TimeoutAt func(args [][]byte) int
	// NonBlocking names the non-blocking equivalent of a command that pops from one key.
	NonBlocking string
	// RefuseInScript, if set, replies with the error for a call from a script that asks to block. A script whose keys
	// are on other nodes runs it instead of Fn, which runs there and cannot tell that a script has called it.
	RefuseInScript Func
	consumes       func(args [][]byte) bool // overrides Row.Consumes for transactions
}

type keyMode uint8

const (
	keyNone keyMode = iota
	keyOne          // exactly one key, at FirstKey
	keyMany
)

// FullName is the name that Redis shows: "get", "client|list".
func (r *Row) FullName() string { return r.fullName }

// Parent is the container of a subcommand, or nil.
func (r *Row) Parent() *Row { return r.parent }

// AtomicVariant returns a row that differs only in that it cannot be split, so that it is routed like MSETNX. It
// returns nil unless r is MayBeAtomic.
func (r *Row) AtomicVariant() *Row { return r.atomic }

// Index returns the row's dense, zero-based number in its table, for arrays of counters.
func (r *Row) Index() int { return r.number }

// ArityOK reports whether a call may have n arguments, including the name.
func (r *Row) ArityOK(n int) bool {
	return (n == r.Arity || n >= -r.Arity && r.Arity < 0) && (!r.Has(pairedArgs) || n&1 == 1)
}

// HasUnpairedKey reports whether n arguments satisfy the arity but leave a key without a value. Redis detects that only
// at execution time.
func (r *Row) HasUnpairedKey(n int) bool { return r.Has(pairedArgs) && n >= -r.Arity && n&1 == 0 }

// RunsScript reports whether the row runs a script or a function.
func (r *Row) RunsScript() bool { return r.Has(scripted) }

// CallsFunction reports whether the row calls a function.
func (r *Row) CallsFunction() bool { return r.Has(callsFunction) }

// HasUnboundedWork reports whether a call can take long even if its keys and arguments are small. With nil args,
// it answers for any call.
func (r *Row) HasUnboundedWork(args [][]byte) bool {
	if r.Flags&(Amplifies|Superlinear) == 0 {
		return false
	}
	return r.BoundedIf == nil || !r.ArityOK(len(args)) || !r.BoundedIf(args)
}

// Has reports whether the row carries all of the flags f.
func (r *Row) Has(f Flag) bool { return r.Flags&f == f }

// IsReadOnly reports whether the call only reads keys.
func (r *Row) IsReadOnly(args [][]byte) bool {
	if !r.Has(StoresResult) {
		return r.Has(ReadOnly)
	}
	if r.Keys == nil && r.FirstKey > 0 { // saves an allocation
		last := min(r.LastKey, len(args)-1)
		if r.LastKey < 0 {
			last = r.LastKey + len(args)
		}
		return r.FirstKey <= last && last < r.FirstKey+r.KeyStep
	}
	var buf [4]int
	pos, err := r.KeyPositions(args, buf[:0])
	return err == nil && len(pos) == 1
}

// OneKey reports whether every call has exactly one key, at FirstKey: the node's fast path.
func (r *Row) OneKey() bool { return r.keyed == keyOne }

// IsSimple reports whether the row reads or writes one key, and is routed by it.
func (r *Row) IsSimple() bool { return r.simple }

// Keyed reports whether a call may have keys.
func (r *Row) Keyed() bool { return r.keyed != keyNone }

// KeyPositions appends the positions of the keys in args to dst. args has passed the arity check.
func (r *Row) KeyPositions(args [][]byte, dst []int) ([]int, error) {
	if r.Keys != nil {
		return r.Keys(args, dst)
	}
	if r.FirstKey == 0 {
		return dst, nil
	}
	last := r.LastKey
	if last < 0 {
		last += len(args)
	}
	for i := r.FirstKey; i <= last && i < len(args); i += r.KeyStep {
		dst = append(dst, i)
	}
	return dst, nil
}

// SplitArgs divides the arguments of a row that can be split, without the name, into those that belong to its keys and
// those that every part repeats.
func (r *Row) SplitArgs(args [][]byte) (keyed, shared [][]byte) {
	end := len(args) + min(0, r.LastKey+1)
	return args[1:end], args[end:]
}
