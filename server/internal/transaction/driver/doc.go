// Package driver runs transactions whose keys have several primaries. replication/txn has the protocol, as pure code. This package is the process around it: one
// goroutine, the driver, which takes messages of other nodes, requests of event loops, acknowledgements of replicas, maps and time from a queue, and runs what the protocol
// wants done to the keys of this node.
//
//	node.go     the queue, and the driver's rounds
//	keys.go     the keyspace, as the protocol sees it
//	lanes.go    requests whose slots are all this node's wait for each other, and are put into batches
//	batch.go    one transaction that does several such requests
//	convoy.go   requests of one pipeline that come as one
//	loop.go     an event loop's part: it gives requests away, and gets their replies
//	long.go     commands and messages that take long
//	progress.go when waiting for a slot lock does not count for --hold
//	map.go      maps, and slots that come and go
//	peers.go    connections to other nodes
//	scripts.go  scripts that keep their slots for long
//	time.go     the time that commands of a transaction see
//	log.go      what the streams to replicas do
//
// No event loop waits for the driver. While a transaction has a slot, event loops hold what comes for it: see server/internal/command/taken.go.
package driver
