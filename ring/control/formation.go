package control

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ringcache/ringcache/ring"
)

// With --bootstrap-expect N, nodes that have equal arguments form one cluster. A node without a cluster is a candidate.
// In each round it resolves --join, and probes every address. It bootstraps only if
//   - every address has answered, and none is a member of a cluster: a silent one could be;
//   - it has found at least N candidates, itself included, because DNS may not list all nodes yet;
//   - every one of them has found the same candidates, so each will probe this node before it bootstraps;
//   - it has the lowest ID among them.
//
// Two nodes that probe each other cannot both bootstrap: the one with the higher ID sees a lower ID, a member, or no
// answer. This needs no promise on disk, so it also holds if directories are lost.
//
// With N = 1 no other node confirms the list, so two nodes that DNS lists only to themselves both bootstrap.
//
// Rejected: bootstrapping with any N nodes that answer. Nodes that have lost their directories would then form a second
// cluster during a network partition.

// rememberFor is how long an address at which a node has answered is still probed after DNS stops listing it. Caches
// make a name's answers go back and forth, for 30 s in Kubernetes.
const rememberFor = time.Minute

// discoverReply is a node's answer to a candidate's probe.
type discoverReply struct {
	ID     ring.NodeID `json:"id"`
	Member bool        `json:"member,omitempty"`
	// Found lists the candidates of the node's last round in ascending order, if that round was complete.
	Found []ring.NodeID `json:"found,omitempty"`

	// For an automatic recovery; see autorecover_evidence.go.
	AutoRecover bool      `json:"auto_recover,omitempty"`
	Newcomer    *newcomer `json:"newcomer,omitempty"`
}

// seed is an entry of --join with its current client addresses. A name that does not resolve has none.
type seed struct {
	name  string
	addrs []string
}

// formation is one candidate's state. It does no I/O.
type formation struct {
	self     ring.NodeID
	expect   int
	found    []ring.NodeID            // see discoverReply.Found
	answered map[string]time.Duration // Mono time of each address's last answer
}

// addrs returns the addresses to probe in a round that begins now.
func (f *formation) addrs(seeds []seed, now time.Duration) []string {
	maps.DeleteFunc(f.answered, func(_ string, at time.Duration) bool { return now-at > rememberFor })
	addrs := slices.Collect(maps.Keys(f.answered))
	for _, s := range seeds {
		addrs = append(addrs, s.addrs...)
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// remember includes addr in the next rounds.
func (f *formation) remember(addr string, now time.Duration) {
	if f.answered == nil {
		f.answered = map[string]time.Duration{}
	}
	f.answered[addr] = now
}

// endRound evaluates the replies of a round, by address. It returns nil if this node should bootstrap, and otherwise
// what it is waiting for.
func (f *formation) endRound(seeds []seed, replies map[string]discoverReply, now time.Duration) error {
	f.found = nil
	found := []ring.NodeID{f.self}
	for addr, r := range replies {
		f.remember(addr, now)
		found = append(found, r.ID)
	}
	addrs := slices.Sorted(maps.Keys(f.answered))
	for _, addr := range addrs {
		switch r, ok := replies[addr]; {
		case !ok:
			return fmt.Errorf("%s no longer answers", addr)
		case r.Member:
			return fmt.Errorf("%s is already in a cluster", addr)
		}
	}
	for _, s := range seeds {
		if err := s.checkAnswered(replies); err != nil {
			return err
		}
	}
	slices.Sort(found)
	if found = slices.Compact(found); len(found) < f.expect {
		return fmt.Errorf("--join leads to %d of %d nodes", len(found), f.expect)
	}
	f.found = found
	for _, addr := range addrs {
		if r := replies[addr]; r.ID != f.self && !slices.Equal(r.Found, found) {
			return fmt.Errorf("%s has not found the same nodes: give all nodes the same --join and --bootstrap-expect", addr)
		}
	}
	if found[0] != f.self {
		return fmt.Errorf("node %s is about to create the cluster", found[0].Short())
	}
	return nil
}

// checkAnswered returns an error unless all addresses of the seed have answered. If the name has as many IPv4 as IPv6
// addresses, as localhost does, they stand for the same hosts, and one family suffices.
func (s seed) checkAnswered(replies map[string]discoverReply) error {
	var listed, answered [2]int
	silent := ""
	for _, addr := range s.addrs {
		family := strings.Count(addr, "[")
		listed[family]++
		if _, ok := replies[addr]; ok {
			answered[family]++
		} else {
			silent = addr
		}
	}
	switch {
	case len(s.addrs) == 0:
		return fmt.Errorf("%s does not resolve", s.name)
	case silent == "", listed[0] == listed[1] && max(answered[0], answered[1]) == listed[0]:
		return nil
	}
	return fmt.Errorf("%s does not answer, and every address in --join must", silent)
}
