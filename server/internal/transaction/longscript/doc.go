// Package longscript runs scripts outside the event loops, if they take long or their keys have several primaries.
//
// Such a script is a distributed transaction with its own goroutine, which must never hold a shard latch. Package
// planner turns each command that it calls into steps for the primaries. Their slots stay locked until the script ends,
// and a killed script is rolled back. While the script computes, its [Work] returns txn.Later.
package longscript
