// Package command defines the command table and executes Redis commands against a node's keyspace.
//
// Each command is one [Row] of the [Table]. The row determines arity errors, routing, latching, how the command is
// split across primaries, out-of-memory handling, the output of COMMAND, and docs/reference/commands.md. There is no
// other list of commands. The package does no network I/O: its callers route requests and replicate effects.
//
// A latch is the mutex of a keyspace shard, held briefly. A slot lock belongs to a distributed transaction, and lasts
// across round trips. An effect is a deterministic command that makes a replica repeat a change (see effect.go).
//
// Handlers run on an event loop under the latches of their keys. They must not block or retain their arguments, and
// must emit an effect for every change. Long work is offloaded (see offload.go).
//
// # Handler API
//
// A family of commands can have a package of its own, as bitmap, geo and hll do. It exports a function Rows, which
// package all lists. Its handlers read c.Args, append one reply to c.Out, and use these names:
//
//   - Rows: [OneKeySpec] and [RangeSpec] describe keys, and [KeyParam], [OneOf] and the other constructors of [Param]
//     the syntax. [Always], [If], [IfOption] and [HasOption] tie a call to a protocol level. [CopyCost] bounds the
//     memory of a stored result.
//   - Arguments and replies: [IsWord], [IndexOfWord], [IntArg], [RangeArgs], [FromStart], [CountTrue], [CString],
//     [PartialSort] and [ReplyDoubleText]. [MaxString] and [RejectRepeatedStrings] limit what a call may cost.
//   - Lookup: [Ctx.Ref] names a key, [Ctx.LookupRead] or [Ctx.LookupWrite] finds it, and [RejectWrongType] checks it.
//     [Ctx.Applying] and [Ctx.ReadsReplica] say whether the handler runs on a replica.
//   - Writes: [Ctx.SetAs], [Ctx.Resize] and [Ctx.Del] change a key and have the change replicated. [SaveRangeForUndo]
//     keeps the rollback of an edit in place cheap.
//   - Effects: a handler that writes through c.KS itself must call [MarkChanged], [EmitValue] or [Ctx.Emit]. One whose
//     result could differ on a replica calls [Ctx.ReplicateByValue] first. See also [MarkUnchanged] and
//     [Ctx.FormatInt].
//   - Keyspace notifications: [Notify], [NotifyWrite], [NotifyNew], [NotifyDel] and [NotifyStore].
//   - Long reads: from [OffloadThreshold] elements on, a handler asks [Ctx.TryOffload], copies its input, and calls
//     [Ctx.Offload].
//   - Long writes: a handler asks [Ctx.TryOffloadWrite] and calls [OffloadWrite]. It then runs a second time, and
//     stores [PreparedValue]. The worker can read keys with [CopyArgs], [SetUpWorker] and [IfUnchanged]. [BuildZset]
//     and [StorePrepared] are the two halves for a sorted set. [Ctx.OffloadParse] only decodes a long argument.
//   - Long work in place: a handler asks [Ctx.RestartIfLong], and then calls [Value.InSlices].
//
// The tests of these families are in this package, where they share its harness and run on the complete table.
//
// A new data type implements [ValueType]. For lookup, writes, effects and notifications, its handlers need only
// [Value].
package command
