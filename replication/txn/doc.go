// Package txn is a protocol for transactions over slots of several nodes: all or nothing, and isolated, whoever dies. It is
// pure: messages, acknowledgements, maps and time come in; messages and orders to the keyspace go out. docs/design/transactions.md
// explains the protocol. Package server/internal/transaction/driver is the process around it.
//
// # Parts
//
// A [StateMachine] is a node's part in it, in two roles. As the home of a transaction it reserves slots and has commands run
// (home.go). As the primary of slots it does what homes ask for (owner.go), and finds out with the other slots whether a
// transaction exists (decide.go). A [Copy] is what a replica keeps of a slot besides its keys.
//
// # How a node uses it
//
// The keyspace and the streams to replicas are the [Store] of the Node. One lock guards the Node. It is taken before those of
// the slots, which the methods of the Store take.
//
//   - [StateMachine.Begin] runs a transaction at the primary of its first slot. One that has a single slot, or whose slots have one
//     primary and no replicas, needs nothing of this package but Free.
//   - A command outside of transactions runs only in a slot that is [StateMachine.Free]. Else it waits, and [StateMachine.Knock] has it
//     called. This is asked for each command. So a node keeps the answer beside the lock of the slot.
//   - [StateMachine.Acked] is called when replicas have acknowledged entries of a slot, or a map says that they need not.
//   - With a new map, [StateMachine.Lose], [StateMachine.Follow] and [StateMachine.Gain] are called, in this order, once the streams follow that map.
//     A slot that is released in a handoff is lost at that moment. If the handoff is called off, it is gained again.
//   - [StateMachine.Receive] takes messages, and [StateMachine.Tick] has time pass, several times in each NodeTimeout. Tick comes first of all.
//   - Nothing is called while the node has no lease.
//
// # Entries in a stream
//
// An entry of a slot's log is a frame of its stream: see package replication. A [Part] is effects, which replicas take as
// one run. [Exists] and [Forget] only need the ID of the transaction. [Part] and [Never] need all of it, unless the log has
// a part that is undone. A replica hands each entry to its [Copy], which says what to apply. Each counts as one effect in
// the position of the slot, but for [Begun]: replicas see in the map when a slot begins anew.
//
// A replica whose copy has a Tail does not answer reads, because it lacks what may have been acknowledged.
package txn
