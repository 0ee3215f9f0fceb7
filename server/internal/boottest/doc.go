// Package boottest is the harness for tests that boot whole nodes in the test process, with the real control plane, on
// disks and links that fail. Tests that need to set the map or the leases themselves use package nodetest.
//
// [Run] starts a [Cluster] in virtual time, on an in-memory network and on simulated disks that lose unsynced data at a
// power cut. Such tests are named TestVirtual..., and need -tags front_portable. A test that needs real sockets or
// files, such as the HTTP port or an RDB file, starts a [Process] in real time, and may give it a [StallingDisk].
//
// Only tests may import this package, and it must not contain scenarios; those are under e2e.
package boottest
