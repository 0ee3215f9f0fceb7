// Package command defines the command table and executes Redis commands against a node's keyspace.
//
// Each command is one [Row] of the [Table]. The row determines arity errors, routing, latching, how the command is
// split across primaries, out-of-memory handling, the output of COMMAND, and docs/reference/commands.md. There is no
// other list of commands. The package does no network I/O: its callers route requests and replicate effects.
//
// This package is the engine. It has the commands that work on keys of any type, transactions, scripts and pub/sub. The
// commands of each data type are in a subpackage, such as hash, and package all builds the table from them.
//
// A latch is the mutex of a keyspace shard, held briefly. A slot lock belongs to a distributed transaction, and lasts
// across round trips. An effect is a deterministic command that makes a replica repeat a change (see effect.go).
//
// Handlers run on an event loop under the latches of their keys. They must not block or retain their arguments, and
// must emit an effect for every change. Long work is offloaded (see offload.go).
//
// # Files
//
// The beginning of a file's name says what it is about:
//
//	row, spec, table, describe, docs, container   rows, their syntax, and the table
//	ctx, caller, execute, authorize, level        running a call: its context, latches, rights and protocol level
//	core_type, value_type, value                  the interfaces of data types
//	args, reply, repeats, scan                    arguments, replies and their limits, and cursors
//	effect, notify, values, overdue               lookups and writes, with their effects and keyspace events
//	capacity, growth, work_budget                 memory checks before a command runs
//	admission, offload, incremental, sliced       long work; also copy_offload, long_read and self_lock
//	block, waiters, passive_waiter                blocking commands
//	dump, restore, key_encoder, chunk, image      serialized keys, for clients, replicas and other nodes
//	transaction, multi, queue, watch, undo        MULTI, and a node's share of a distributed transaction
//	batch, join, dedup, slot_lock                 requests between nodes
//	script, function                              EVAL, FCALL, and the commands that they call
//	keys, expire, migrate, pubsub, wait, conn     the handlers of the remaining commands
//
// # Handler API
//
// A subpackage exports a [CoreType], a [ValueType] or, if it has commands but no type of its own, a function Rows.
// Its handlers read c.Args, append one reply to c.Out, and reach the keyspace through c.KS. The state of the engine is
// private. A helper belongs here only if it needs that state, or if several types share it.
//
//   - Rows: [OneKeySpec], [RangeSpec] and [NumKeysSpec] describe keys, and [KeyParam], [OneOf] and the other
//     constructors of [Param] the syntax. [Always], [If], [IfOption] and [HasOption] tie a call to a protocol level.
//   - Arguments: [IsWord], [IndexOfWord], [IntArg], [RangeArgs], [EitherArg] and [CString]; [ExpiryArg] and
//     [WriteCondition] for the options of writes; [ParseCursor] and [ParseMemberScan] for scans.
//   - Lookup: [Ctx.Ref] names a key, [Ctx.LookupRead] or [Ctx.LookupWrite] finds it, and [RejectWrongType] checks it.
//     [Ctx.Applying] and [Ctx.ReadsReplica] say whether the handler runs on a replica, and [Ctx.InScript] whether a
//     script has called it.
//   - Writes: [Ctx.SetString], [Ctx.SetAs], [Ctx.Resize], [Ctx.SetExpiry] and [Ctx.Del] change a key and have the
//     change replicated. [SaveRangeForUndo] keeps the rollback of an edit in place cheap.
//   - Effects: a handler that writes through c.KS itself must call [MarkChanged], [EmitValue] or [Ctx.Emit]. One whose
//     result could differ on a replica calls [Ctx.ReplicateByValue] first, or [Ctx.ReplicateAs] instead. See also
//     [MarkUnchanged] and [Ctx.FormatInt].
//   - Keyspace notifications: [Notify], [NotifyWrite], [NotifyRemoval], [NotifyNew], [NotifyDel] and [NotifyStore].
//   - Replies: [Ctx.ReplyElement], [ReplyMembersHeader] and [ReplyDoubleText]. A write that returns stored values asks
//     [RejectReply] first. [RepeatGuard], [RejectRepeatedKeys] and [BeginRandomReply] limit what repetition may cost.
//   - Memory: Row.ExtraBytes, such as [CopyCost], and Row.Grows bound what a call allocates beyond its arguments.
//     [RejectResult] checks a computed result. [Ctx.KeepScratch] and [ScratchOf] keep buffers between calls.
//   - Blocking: [LookupBlocking], [Ctx.Block] and [SignalKey]; [FirstKeyOrBlock] for a pop. See block.go.
//   - Long replies: from [OffloadThreshold] elements on, a handler tries [ReplyIncrementally], or for a random choice
//     [SampleDistinct] or [SampleWithRepeats].
//   - Long reads: a handler asks [Ctx.TryOffload], copies its input, and calls [Ctx.Offload].
//   - Long writes: a handler asks [Ctx.TryOffloadWrite] and calls [OffloadWrite]. It then runs a second time, and
//     stores [PreparedValue]. The worker can read keys with [CopyArgs], [SetUpWorker] and [IfUnchanged]. [BuildValue]
//     and [StoreBuilt] are the two halves for a collection. [Ctx.OffloadParse] only decodes a long argument.
//   - Long work in place: a handler asks [RestartSliced], and then calls [InSlices]. For a [Value], those are
//     [Ctx.RestartIfLong] and [Value.InSlices].
//
// For lookup, writes, effects and notifications, the handlers of a [ValueType] need only [Value].
//
// The tests of most subpackages are in this package, where they share its harness and run on the complete table. Their
// files are named after the type, such as hashes_test.go.
package command
