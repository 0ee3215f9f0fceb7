// Package controller makes the Raft leader's decisions: failovers, repair, placement, voters and the status that nodes
// see. It uses neither the clock nor the network, so the tests can simulate whole clusters (sim_test.go).
//
// The leader runs Decide periodically and after events. Decide maps a State to a Decision, and uses no
// clock, network or state of its own. A proposal based on an outdated map fails the compare-and-set in ring.SetSlots,
// so Decide may run at any time. Each slot gets at most one step per batch:
//
//	restart.go    restore slots from the journals of restarted nodes
//	failover.go   replace a failed primary
//	repair.go     update the in-sync set; add or drop replicas
//	handoff.go    move empty slots, and the slots of leaving nodes
//	rebalance.go  carry out the rebalance in the map
//
// discard.go decides whether a step may discard a copy, and capacity.go whether a new one fits.
//
// Package control has aliases of the types that applications use, such as State, Report and View. Their exported fields
// and methods are therefore public. What only that package needs is a function here.
package controller
