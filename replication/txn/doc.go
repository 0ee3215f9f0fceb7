// Package txn implements atomic, isolated transactions over the slots of several nodes, tolerating any node's failure.
//
// The protocol is two-phase commit without a decision record, with strict two-phase locking of slots. A transaction is
// committed exactly if every slot has replicated its prepare record. So slots in doubt can derive the outcome from each
// other, without the coordinator (decide.go). See docs/internals/transactions.md.
//
// The package must stay deterministic: no I/O, goroutines or clock. server/internal/transaction/driver runs it.
//
// # Usage
//
// A [StateMachine] is both coordinator and participant. The caller serializes all calls, and holds no slot latch,
// because the [Store] takes those. It must not drive the state machine while the node has no lease.
//   - Call Tick first, and then several times per NodeTimeout. Pass messages to Receive.
//   - Call Begin on the primary of a transaction's first slot. A transaction with a single slot, or with one primary
//     and no replicas, can run as a plain command instead.
//   - Run plain commands only in slots that are Free, and cache that result. Otherwise call RequestTurn.
//   - Call Acked when replicas acknowledge a slot's entries, or leave its in-sync set.
//   - Once the replication streams use a new cluster map, call Lose, SetMap and Gain, in this order. A slot is lost
//     when a handoff releases it, and gained again if the handoff is cancelled.
//
// # Replicas
//
// Log entries travel in the replication stream. A replica passes each to the slot's [SlotState], which says what to
// apply. While that has a Tail, the replica must not serve reads, because it may lack acknowledged writes.
package txn
