// Package replication implements primary-backup replication of slots. Like Redis's effects replication, it ships what
// commands did. It does no I/O and reads no clock: the caller owns the connections and the slot latches (the shard
// mutexes). See docs/internals/replication.md.
//
// # Streams
//
// A Sender is the primary's end of the ordered stream to one replica, and carries all slots that they share. (Streams
// per event loop could not order a slot's effects and its full sync.) A Receiver is the replica's end of one
// connection, and acknowledges byte offsets. Sender and Inbound outlive connections, so a stream resumes after a
// reconnect, and a restarted replica can replay it (backlog.go). Otherwise it is reset, and all slots are attached
// again. The end offset never decreases.
//
// # Positions and full sync
//
// Each node has a Position per slot, and equal positions imply equal data. Attaching a slot compares the positions. If
// they differ, the replica clears the slot, and the primary scans it incrementally, interleaving its keys with new
// effects. Keys after the cursor may be missing or wrong on the replica, so while Sender.Syncing is true:
//   - Each effect must involve one key. RENAME is sent as the new key's value and a DEL of the old key.
//   - An effect that empties a collection must be followed by DEL, because the scan will never correct that key.
//   - Keys must not move across the cursor. After SWAPDB, call Sender.Restart.
//
// # Synchronous replication
//
// A reply is held until each required replica has acknowledged the slot's last effect (Sender.Waits, Last, Acked). A
// replica is required if it is in sync by the cluster map, or has been or is about to be reported so. While its data is
// not known to match, the slot is unverified: acknowledgements prove nothing, so even reads of that slot wait. A
// replica that skips an effect must report that before it acknowledges, or a deposed primary would lose writes. A
// replica that does not respond stays in sync until it misses something (lagging.go).
//
// # Distributed transactions
//
// Prepare records and outcomes (package txn) are frames that each count as one effect. A replica buffers an in-doubt
// record, and the slot's later effects, in the slot's tail. If the tails grow too large, the slot gets a full sync.
//
// # Journals and backups
//
// A Recorder turns every change of the node's slots, as primary or replica, into records, from which a Loader restores
// them (record.go). A replica with a journal acknowledges twice: when it has applied the stream, and when the journal
// has synced what needs the disk (durable.go).
//
// # Access hints
//
// A stream also tells the replica which keys are read, unless it is busy (hints.go).
//
// # Deduplication
//
// The effect of a forwarded write carries its write ID and reply. Primary and replica store both in a DedupTable, so a
// retry after a failover gets the original reply. A full sync also transfers these records.
package replication
