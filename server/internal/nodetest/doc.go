// Package nodetest is the harness for tests that run whole nodes in the test process.
//
// [Start] returns real nodes that talk to each other over real connections, but whose control plane is a fake: the test
// sets the slot map, the leases and the view. A [Client] speaks raw RESP to a node, a [PeerConn] plays another node,
// and [InVirtualTime] runs a test under testing/synctest. Tests of Raft, gossip and real processes belong in
// internal/test/clustertest.
//
// Only tests may import this package, and it must not contain scenarios; those are under e2e. Everything that it starts
// is stopped by the test's cleanup, and every wait fails the test after [Timeout]. Under the race detector, only the
// tests that call [Raced] run.
package nodetest
