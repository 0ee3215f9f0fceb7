package clustertest

import (
	"os"
	"strings"
)

// startNew starts a stopped node with an empty directory, and so with a new ID.
func startNew(n *Node, peers []*Node) {
	n.t.Helper()
	if err := os.RemoveAll(n.Dir); err != nil {
		n.t.Fatal(err)
	}
	n.Start(joinFlags(peers)...)
}

func joinFlags(peers []*Node) []string {
	var addrs []string
	for _, n := range peers {
		addrs = append(addrs, n.Addr())
	}
	return []string{"--join", strings.Join(addrs, ",")}
}

// replaceInPlace kills a node, and starts a new one at its address. The nodes need --auto-remove-after.
var replaceInPlace = fault{
	name:  "replacement at the same address",
	begin: kill.begin,
	end:   func(f *faultHarness, n *Node) { startNew(n, f.others(n)) },
}

// replaceElsewhere returns a fault that replaces a node with spare, which has another address. Clients know only the
// first address, so the fault ends by replacing spare in the same way. The nodes need --auto-remove-after.
//
// With newFirst, the old node stops gracefully once the new one is a member. Otherwise it is killed beforehand.
func replaceElsewhere(spare *Node, newFirst bool) *fault {
	replace := func(f *faultHarness, old, next *Node, stay []*Node) {
		if !newFirst {
			old.Kill()
			f.c.WaitStatus(stay[0], "the old node to be down", func(st *Status) bool { return stateAt(st, old) == "down" })
		}
		startNew(next, stay)
		if newFirst {
			f.c.WaitStatus(stay[0], "the new node to join", func(st *Status) bool { return hasProcess(st, next) && stateAt(st, next) == "up" })
			old.Stop()
		}
		f.c.WaitStatus(stay[0], "the old node to be removed", func(st *Status) bool {
			return stateAt(st, old) == "" && isHealthy(st, len(stay)+1)
		})
		f.logf("%s has replaced %s", next.Addr(), old.Addr())
	}
	name := "replacement, the old node first"
	if newFirst {
		name = "replacement, the new node first"
	}
	return &fault{
		name: name, graceful: newFirst,
		begin: func(f *faultHarness, n *Node) { replace(f, n, spare, f.others(n)) },
		end:   func(f *faultHarness, n *Node) { replace(f, spare, n, f.others(n)) },
	}
}

// stateAt returns the state of the member at n's address, or "" if there is none.
func stateAt(st *Status, n *Node) string {
	for _, m := range st.Nodes {
		if m.Addr == n.Addr() {
			return m.State
		}
	}
	return ""
}
