// Package replicator connects package replication, which has all the protocol logic, to a node's keyspace, event loops
// and connections. It also deduplicates retried writes, and feeds WATCH and client tracking from the effects.
//
// [Replicator] receives each effect under its slot's latch (the shard mutex), and appends it to the streams of the
// slot's replicas. [Replicator.SetMap] must get each cluster map in order, outside the event loops. Each connection
// belongs to one [Loop]. [Dedup] buffers a command's effects until it ends, so that a replica gets all of them for a
// slot, with the write ID and the reply, or none.
//
// # Retried writes
//
// When a link breaks, unanswered requests are resent. So each forwarded write has an ID: a random origin per event loop
// (one per client would leave records of every past client), a sequence number, and the lowest unanswered number. The
// primary keeps each reply until that watermark passes it. The record is replicated within the write's last effect in
// each slot, because a stream could break before a separate record.
//   - DEL and UNLINK with an ID run slot by slot, because each slot must record its own count.
//   - MSET sets all keys of a node atomically. A retry skips the slots that have a record.
//   - FLUSHALL and similar commands have one ID for all nodes. A retry after a failover also skips such slots.
//   - Connections are numbered, and writes from a superseded connection are refused.
//   - Blocking commands have their own origin, or one that blocks for days would pin all later records.
//
// These requests still fail:
//   - A read that might see a later write of the same client to its slot. While slots move, a write by another client
//     of the same node can cause this too, for pipelined reads.
//   - A write that finds no primary within --hold, or whose record was evicted. It may have run.
//   - A write that is still unanswered after its event loop has sent 2^24 later ones.
//   - An indivisible write, such as RENAME, that the new primary finds in only some of its slots.
//   - An MSET that ran in some slots, and is refused in the others for lack of memory or replicas.
//
// With --replicas 0, an empty slot moves without its records. A retry of the DEL that emptied it then returns 0.
package replicator
