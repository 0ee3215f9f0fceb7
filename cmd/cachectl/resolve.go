package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ringcache/ringcache/client"
)

// resolvedNode is the node that a command line argument refers to.
type resolvedNode struct {
	client.NodeStatus
	why string // how the argument matched
}

// printResolved shows which node a command will act on. JSON output names the node in the result instead.
func (e *env) printResolved(n resolvedNode) {
	if !e.json {
		fmt.Fprintf(e.stdout, "node %s (%s), chosen %s\n", n.Addr, shortID(n.ID), n.why)
	}
}

// findNode resolves an ID, ID prefix or address. An address can be ambiguous: a node that lost its data directory
// rejoins with a new ID, and the old one stays in the cluster map until removed.
func findNode(s *client.Status, name string) (resolvedNode, error) {
	var found []client.NodeStatus
	addr := addrOf(s, name)
	for _, n := range s.Nodes {
		if n.ID == name {
			return resolvedNode{n, "by its id"}, nil
		}
		if name != "" && (n.Addr == addr || strings.HasPrefix(n.ID, name)) {
			found = append(found, n)
		}
	}
	switch {
	case len(found) == 1 && found[0].Addr == name:
		return resolvedNode{found[0], "by its address"}, nil
	case len(found) == 1 && found[0].Addr == addr:
		return resolvedNode{found[0], "by its shard port"}, nil
	case len(found) == 1:
		return resolvedNode{found[0], "by the beginning of its id"}, nil
	case s.Epoch == 0:
		return resolvedNode{}, errors.New("the node that was asked has not joined its cluster yet: ask another one")
	case len(found) == 0:
		return resolvedNode{}, fmt.Errorf("no node %q: cachectl nodes shows them", name)
	case found[0].Addr != addr:
		return resolvedNode{}, fmt.Errorf("%d nodes have ids that begin with %q", len(found), name)
	}
	ids := make([]string, len(found))
	for i, n := range found {
		ids[i] = fmt.Sprintf("%s (%s)", shortID(n.ID), n.State)
	}
	return resolvedNode{}, fmt.Errorf("%d nodes have had the address %s: name one by its id: %s", len(found), addr, strings.Join(ids, ", "))
}

// findNodeToRemove is like findNode, but resolves a shared address to the node that is down. If a drained node has the
// address too, either could be meant, so the user must give an ID.
func findNodeToRemove(s *client.Status, name string) (resolvedNode, error) {
	addr := addrOf(s, name)
	var down []client.NodeStatus
	had := 0
	for _, n := range s.Nodes {
		if n.Addr != addr {
			continue
		}
		had++
		switch n.State {
		case client.StateDown:
			down = append(down, n)
		case client.StateDraining:
			return findNode(s, name)
		}
	}
	if len(down) == 1 && had > 1 {
		return resolvedNode{down[0], fmt.Sprintf("as the one that is down, of %d nodes that have had this address", had)}, nil
	}
	return findNode(s, name)
}

// addrOf translates a known shard port address to the node's client address. Other names are returned unchanged.
func addrOf(s *client.Status, name string) string {
	addr := name
	for _, n := range s.Nodes {
		switch {
		case n.Addr == name:
			return name
		case name != "" && n.ShardAddr == name:
			addr = n.Addr
		}
	}
	return addr
}

func shortID(id string) string {
	const shown = 8
	return id[:min(len(id), shown)]
}
