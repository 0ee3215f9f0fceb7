package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ringcache/ringcache/client"
)

// minIDPrefix is the shortest ID prefix that selects a node, so that a typo is unlikely to match one.
const minIDPrefix = 4

// notJoined describes a node whose cluster map is still empty.
const notJoined = "the node has not joined a cluster yet"

// printResolved shows which node a command will act on. JSON output names the node in the result instead.
func (e *env) printResolved(action string, n client.NodeStatus) {
	if !e.json {
		fmt.Fprintln(e.stdout, action, plain(describeNode(n)))
	}
}

func describeNode(n client.NodeStatus) string {
	return fmt.Sprintf("%s (ID %s, %s)", n.Addr, shortID(n.ID), stateOf(n).text)
}

// matchNodes returns the nodes that name may refer to. Even a full address can match several: a node that lost its
// data directory rejoins with a new ID, and the old one stays in the cluster map until it is removed.
func matchNodes(s *client.Status, name string) (found []client.NodeStatus) {
	addrs := map[string]bool{}
	for _, n := range s.Nodes {
		if matchesAddr(n.Addr, name) {
			addrs[n.Addr] = true
		}
	}
	if len(addrs) == 0 {
		for _, n := range s.Nodes {
			if matchesAddr(n.ShardAddr, name) {
				addrs[n.Addr] = true
			}
		}
	}
	for _, n := range s.Nodes {
		if addrs[n.Addr] || matchesHostname(n, name) || matchesID(n.ID, name) {
			found = append(found, n)
		}
	}
	return found
}

// matchesHostname reports whether name is the node's hostname or its first label, optionally with one of its ports.
func matchesHostname(n client.NodeStatus, name string) bool {
	host, port := splitAddress(name)
	label, _, _ := strings.Cut(n.Hostname, ".")
	if host == "" || canonicalHost(host) != canonicalHost(n.Hostname) && !strings.EqualFold(host, label) {
		return false
	}
	return port == "" || matchesAddr(n.Addr, port) || matchesAddr(n.ShardAddr, port)
}

// matchesID never takes a port for an ID prefix, or a mistyped port could select an unrelated node.
func matchesID(id, name string) bool {
	return len(name) >= minIDPrefix && !isPort(name) && strings.HasPrefix(id, name)
}

func matchesAddr(addr, name string) bool {
	host, port := splitAddress(addr)
	wantHost, wantPort := splitAddress(name)
	return wantHost+wantPort != "" && (wantPort == "" || wantPort == port) && (wantHost == "" || canonicalHost(wantHost) == canonicalHost(host))
}

func canonicalHost(host string) string {
	if host == "127.0.0.1" || host == "::1" {
		return "localhost"
	}
	return strings.ToLower(host)
}

// findNode returns the one node that name refers to.
func findNode(s *client.Status, name string) (n client.NodeStatus, err error) {
	found := matchNodes(s, name)
	switch {
	case len(found) == 1:
		return found[0], nil
	case s.Epoch == 0:
		return n, errors.New(notJoined + "; connect to another node with -a")
	case len(found) == 0:
		return n, fmt.Errorf("no node matches %q; use an address, a port or an ID (at least %d characters) from `cachectl nodes`", name, minIDPrefix)
	}
	candidates := make([]string, len(found))
	for i := range found {
		candidates[i] = describeNode(found[i])
	}
	return n, fmt.Errorf("%q matches %d nodes; choose one by its ID: %s", name, len(found), few(candidates))
}

// shareAddress reports whether there are nodes, and all have the same address.
func shareAddress(nodes []client.NodeStatus) bool {
	return len(nodes) > 0 && !slices.ContainsFunc(nodes, func(n client.NodeStatus) bool { return n.Addr != nodes[0].Addr })
}

// shareHostname reports whether all nodes have the same hostname and port.
func shareHostname(nodes []client.NodeStatus) bool {
	return !slices.ContainsFunc(nodes, func(n client.NodeStatus) bool {
		_, port := splitAddress(n.Addr)
		return n.Hostname == "" || !strings.EqualFold(n.Hostname, nodes[0].Hostname) || !matchesAddr(nodes[0].Addr, port)
	})
}

// findNodeToRemove is like findNode, but resolves a shared address to the node that is down. If a drained node has the
// address too, either could be meant, so the user must give an ID.
func findNodeToRemove(s *client.Status, name string) (client.NodeStatus, error) {
	if found := matchNodes(s, name); shareAddress(found) || shareHostname(found) {
		removable := slices.DeleteFunc(found, func(n client.NodeStatus) bool { return n.State != client.StateDown && n.State != client.StateDraining })
		if len(removable) == 1 && removable[0].State == client.StateDown {
			return removable[0], nil
		}
	}
	return findNode(s, name)
}

func shortID(id string) string {
	const shown = 8
	return id[:min(len(id), shown)]
}
