// Package longscript runs scripts as transactions, if they take long or their keys have several primaries.
//
// The primaries run the commands that such a script calls. Their slots stay locked until the script ends, and a killed
// script is rolled back. A short script runs in the driver's rounds (inline.go). Any other has its own goroutine, which
// must never hold a shard latch, and its [Work] returns txn.Later while it computes.
//
// A script waits for a call only if it needs the reply (calls.go) and can neither guess it (guess.go) nor predict it
// (predict.go). Other calls are sent in batches, and their replies checked then (batch.go).
//
// Short scripts may share a commit with other requests (member.go). Costly ones are remembered (costs.go).
package longscript
