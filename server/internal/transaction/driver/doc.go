// Package driver runs the two-phase commit state machine of replication/txn on a node. Each round takes peer
// messages, requests, replica acknowledgements and cluster maps from a queue, and applies the result to the keyspace.
// Requests with a common slot, and the members of a batch, share transactions by group commit.
//
// Event loops must never wait for the driver. They hold the commands for a locked slot instead (see
// server/internal/command/slot_lock.go). The driver does not run the protocol while the node has no lease.
package driver
