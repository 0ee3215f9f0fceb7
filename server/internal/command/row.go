// Package command is the command table: one row and one function for each command, one file for each family.
//
// Everything else that the node knows about a command follows from its [Row]: errors about the number of arguments,
// routing, locks, how it is cut for several owners and how the replies are joined, refusal when memory is full, COMMAND
// and its subcommands, and docs/commands.md. There is no other list of commands.
//
// Handlers run on an event loop under the locks of their keys' slots, and must not block or keep what they are handed.
package command

import "github.com/ringcache/ringcache/server/internal/storage/store"

// Flag is a set of facts about a command. The first group is what COMMAND INFO shows; the second is for this node alone.
type Flag uint64

// Flags that COMMAND INFO shows, by Redis's names.
const (
	Write                Flag = 1 << iota // changes the keyspace
	ReadOnly                              // reads keys, changes none
	DenyOOM                               // refused when memory is over the limit
	Admin                                 // administers the node
	PubSub                                // publish and subscribe
	NoScript                              // not from a script
	Blocking                              // may wait for other clients
	Loading                               // allowed while loading
	Stale                                 // allowed on a stale replica
	SkipMonitor                           // not shown to MONITOR
	SkipSlowlog                           // not logged as slow
	Asking                                // implies ASKING
	Fast                                  // takes constant or logarithmic time
	NoAuth                                // allowed before login
	MayReplicate                          // may replicate although not a write
	NoMandatoryKeys                       // keys may be absent
	NoMulti                               // not in a transaction
	MovableKeys                           // Keys finds the keys; First, Last and Step do not tell all
	AllowBusy                             // allowed while a script runs
	NoAsyncLoading                        // not while loading asynchronously
	TouchesArbitraryKeys                  // may touch keys that it was not given

	// Slow work may take long: the node runs it on a worker goroutine, never on a loop. It takes locks by itself, in small steps.
	Slow
	// SelfLock handlers take the locks they need by themselves.
	SelfLock
	// Frees memory, and needs none for it: allowed in a shard that is full.
	Frees
	// Guarded: only whom enable-debug-command lets may run it. The node that has the client asks, whoever owns the key.
	Guarded
	// Awaits: it waits for replicas. It runs once all is answered that its session has asked before, and leaves an Await.
	Awaits
	// Stores what it makes of other keys: a call that has only one key stores nothing. Over much data a worker prepares the result, and what the client
	// sends next waits for it.
	Stores
	// Moves, with Stores: it gives a key the value of another. Nodes before protocol level 6 do not have the client wait for it.
	Moves
	// Unqueued: MULTI does not queue it, since it is about the transaction or the whole session. The session itself runs those of the group "transactions".
	Unqueued
	// Unpaused: CLIENT PAUSE does not hold it back. Nor does it hold back what is allowed before login.
	Unpaused
	// ClusterOnly commands are refused at the client port in standalone mode, as by a Redis without cluster support.
	ClusterOnly
	// PerShard marks Everywhere rows whose replies cluster-aware clients collect from each primary themselves. At its
	// shard port a node answers them for its own slots only.
	PerShard
	TimeoutMillis  // the timeout of a Blocking row is in milliseconds, not seconds
	SysCmd         // COMMAND DOCS marks it as a system command
	AlwaysNotifies // with Stores: emits its keyspace event even if the destination does not change

	allSlots           // locks all slots, whatever its keys
	scripted           // runs a script or a function
	bySum              // with scripted: names the script by its SHA1
	callsFunction      // with scripted: FCALL and FCALL_RO
	publishes          // publishes a message
	pairedArgs         // keys and values alternate after the name
	sorts              // may read keys that its BY and GET patterns name
	convoy             // the internal request that carries a pipelined group
	amplifies          // a short call can allocate any amount of memory
	reclaims           // expiry and eviction are replicated as this command
	overwritesFirstKey // replaces its first key, although its key spec, as in Redis, says that it also reads it
	imageEffect        // used to write a key's image in a cross-node command, where it emits no keyspace event
	notifiesMiss       // emits the key-miss event even as a step of a cross-node command
)

// Route says which node runs a command.
type Route uint8

// The routes.
const (
	ByKey      Route = iota // the primary of its keys' slots
	Here                    // the node that received it
	Everywhere              // every primary runs its part, and the replies are joined
)

// Split says how a command whose keys have several owners is cut. Each part is a command of the same name.
type Split uint8

// The splits.
const (
	NoSplit    Split = iota // not at all: CROSSSLOT
	SplitKeys               // every argument after the name is a key
	SplitPairs              // keys and values alternate after the name
	SplitGet                // the receiving node fetches each key by GET and runs Row.Gather on the raw replies
)

// Join says how the replies of the parts of one command become its reply. An error in any part is the reply.
type Join uint8

// The joins.
const (
	JoinNone   Join = iota
	JoinSum         // integers, added
	JoinOK          // +OK once every part said so
	JoinKeys        // arrays, elements put back into the order of the keys
	JoinConcat      // arrays, one after another
	JoinCustom      // Row.JoinFn
)

// Func executes a command: it reads c.Args and appends exactly one reply to c.Out.
type Func func(c *Ctx)

// Row declares one command (or, in Sub, one subcommand).
type Row struct {
	Name  string // lower case; a subcommand by its own name alone ("list" below "client")
	Arity int    // arguments, the name (of a subcommand: both names) counted; negative: at least so many
	Flags Flag
	Op    Op
	entry

	// Positions of the keys among the arguments, as Redis gives them: 0 where there are none, LastKey negative from the end.
	FirstKey, LastKey, KeyStep int
	// Keys finds the positions where First, Last and Step cannot say them; it appends them to dst.
	Keys func(args [][]byte, dst []int) ([]int, error)

	ACL   []string // categories beyond those that the flags imply, without '@'
	Tips  []string
	Specs []KeySpec // what COMMAND INFO and COMMAND GETKEYSANDFLAGS say of the keys

	Group, Summary, Since, Complexity string
	Params                            []Param // the syntax, for COMMAND DOCS and docs/commands.md
	History                           [][2]string
	Deprecated                        Deprecation
	Note                              string // what differs from Redis, for docs/commands.md

	Route Route
	// SlotArg is for rows that are about one slot and have no key: such a call is run by the slot's primary, with Ctx.Slot set.
	// Where it answers false, the node that received the command runs it, and answers the error.
	SlotArg func(args [][]byte) (slot uint16, ok bool)
	Fanout

	Fn     Func                     // runs the command; nil for a container, for Everywhere rows that only have PartFn, and where the session does it
	SlowIf func(args [][]byte) bool // this very call may take long: treat it as Slow
	// AsksPeers reports whether a call of a row without the Admin flag may wait for other nodes. It may be nil.
	AsksPeers func(args [][]byte, standalone bool) bool
	// Secret reports whether the slow log and MONITOR must redact argument i. It may be nil.
	Secret func(args [][]byte, i int) bool
	Sub    []*Row

	Block
	Effect
}

// entry is a row's place in its table. The table fills it in.
type entry struct {
	keyed  keyMode
	number int
	full   string // "client|list"
	parent *Row
	subs   index // of Sub
}

// Deprecation says since which version of Redis a command is deprecated, and by what it is replaced.
type Deprecation struct{ Since, By string }

// Fanout says how a command that involves several primaries is split, and how their replies are joined.
type Fanout struct {
	Split  Split
	Join   Join
	PartFn Func                         // Everywhere: one node's part; it takes its own locks
	JoinFn func(c *Ctx, parts [][]byte) // JoinCustom: the parts' raw replies to one reply; c.Args is the whole command
	// ApplyFn applies the row as an effect on the one slot c.Slot, under its lock: Everywhere rows that write have it.
	ApplyFn Func
	Gather  func(c *Ctx, replies [][]byte) // SplitGet: the raw replies to GET of each key, in key order
}

// Block describes a blocking command.
type Block struct {
	// TimeoutAt returns the position of the timeout among the arguments, or 0 if this call does not block.
	TimeoutAt func(args [][]byte) int
	// Pops is the non-blocking equivalent of a command that pops from one key.
	Pops  string
	takes func(args [][]byte) bool // Takes of a transaction
}

// Effect describes how a write changes its keys.
type Effect struct {
	// Room is how many bytes of blocks a call may add because of what a key holds, not of what it was sent: see room.go. nil = none.
	Room func(c *Ctx, it store.Item) int
	Edit Edit

	valueAt uint8 // see [Row.ValueAt]
	addsAt  uint8 // position of the key that gets elements for which clients may be blocked, or 0

	// The keyspace event of the destination of a Stores row. The defaults are EventZset and the command's name.
	eventClass store.EventClass
	event      string
}

type keyMode uint8

const (
	keyNone keyMode = iota
	keyOne          // exactly one key, at FirstKey
	keyMany
)

// FullName is the name that Redis shows: "get", "client|list".
func (r *Row) FullName() string { return r.full }

// Parent is the container of a subcommand, or nil.
func (r *Row) Parent() *Row { return r.parent }

// Index numbers the rows of a table, subcommands included, from 0: for arrays of counters.
func (r *Row) Index() int { return r.number }

// ArityOK reports whether a call may have n arguments, names counted.
func (r *Row) ArityOK(n int) bool {
	return (n == r.Arity || n >= -r.Arity && r.Arity < 0) && (!r.Has(pairedArgs) || n&1 == 1)
}

// LacksPair reports whether n arguments are enough for a call, but a key is without its value. Redis notices that only when it runs the command.
func (r *Row) LacksPair(n int) bool { return r.Has(pairedArgs) && n >= -r.Arity && n&1 == 0 }

// RunsScript reports whether the row runs a script or a function.
func (r *Row) RunsScript() bool { return r.Has(scripted) }

// CallsFunction reports whether the row calls a function.
func (r *Row) CallsFunction() bool { return r.Has(callsFunction) }

// Has reports whether the row carries all of the flags f.
func (r *Row) Has(f Flag) bool { return r.Flags&f == f }

// Reads reports whether the call changes no key.
func (r *Row) Reads(args [][]byte) bool {
	if !r.Has(Stores) {
		return r.Has(ReadOnly)
	}
	var room [4]int
	pos, err := r.KeyPositions(args, room[:0])
	return err == nil && len(pos) == 1
}

// OneKey reports whether every call has exactly one key, at FirstKey: the node's fast path.
func (r *Row) OneKey() bool { return r.keyed == keyOne }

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

// ValueAt is the position of the argument that is, byte for byte, the value that a call gives its key; 0 = there is none.
func (r *Row) ValueAt() int { return int(r.valueAt) }
