package node

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/humanize"
	"github.com/ringcache/ringcache/internal/nodetimeout"
	"github.com/ringcache/ringcache/ring"
)

// This file has the problems of nodes that disagree with each other.

// harmfulSkew is the least clock skew that is a problem. Transactions trust another node's clock only up to it.
const harmfulSkew = time.Second

func clockSkew(st *client.Status) client.Problem {
	skew, ahead, behind := st.ClockSkew()
	if skew < harmfulSkew {
		return client.Problem{}
	}
	action := "Run NTP on all hosts."
	if odd := oddClocks(st); len(odd) > 0 {
		action = "Run NTP on all hosts, and check " + humanize.ShortList(odd) + " first."
	}
	return client.Problem{
		Kind: client.ProblemClockSkew, Nodes: []string{ahead, behind},
		Text:   fmt.Sprintf("the clock of %s is %s ahead of %s", ahead, humanize.Duration(skew), behind),
		Action: action + " Keys expire by their primary's clock, so a failover or restart can expire them early or late.",
	}
}

// oddClocks returns the live nodes whose clocks are far from the median, unless they are half of all or more.
func oddClocks(st *client.Status) []string {
	var offsets []int64
	for i := range st.Nodes {
		if n := &st.Nodes[i]; n.Alive() {
			offsets = append(offsets, n.ClockOffsetMillis)
		}
	}
	slices.Sort(offsets)
	median := time.UnixMilli(offsets[len(offsets)/2])
	odd := addrsOf(st, func(n *client.NodeStatus) bool {
		return n.Alive() && time.UnixMilli(n.ClockOffsetMillis).Sub(median).Abs() >= harmfulSkew/2
	})
	if 2*len(odd) >= len(offsets) {
		return nil
	}
	return odd
}

// timeoutMismatch reveals an unfinished change of node-timeout, or a node that was started without the setting.
func (c *clusterState) timeoutMismatch() client.Problem {
	timeouts, _ := nodetimeout.Stored(c.m)
	if !timeouts.Mixed() {
		return client.Problem{}
	}
	return client.Problem{
		Kind:   client.ProblemTimeoutMismatch,
		Text:   fmt.Sprintf("node-timeout ranges from %v to %v, and failovers wait for the longest", timeouts.Shortest, timeouts.Longest),
		Action: "Restart the nodes with the same `node-timeout`, and remove dead members. `CONFIG GET node-timeout` shows a node's value.",
	}
}

// passwordProblem returns at most one problem, because both of its causes have the same kind.
func (c *clusterState) passwordProblem(st *client.Status) client.Problem {
	ignored := aboutNodes(st, client.ProblemPasswordMismatch, "no password is required on %s, although a variable such as REDIS_PASSWORD gives one",
		"Restart these nodes with that password in `RINGCACHE_REQUIREPASS`, or without the variable. If ACL defines `default`, give that user a password or turn it off.",
		func(n *client.NodeStatus) bool { return n.Alive() && c.view.Nodes[ring.NodeID(n.ID)].IgnoresPassword })
	if ignored.Kind != "" {
		return ignored
	}
	return c.passwordMismatch(st)
}

// passwordMismatch names the nodes without a password, or else those that differ from the largest group.
func (c *clusterState) passwordMismatch(st *client.Status) client.Problem {
	groupOf := func(n *client.NodeStatus) int {
		if !n.Alive() {
			return 0
		}
		return c.view.Nodes[ring.NodeID(n.ID)].PasswordGroup
	}
	sizes, largest := map[int]int{}, 0
	for i := range st.Nodes {
		if group := groupOf(&st.Nodes[i]); group != 0 {
			if sizes[group]++; sizes[group] > sizes[largest] {
				largest = group
			}
		}
	}
	if len(sizes) < 2 {
		return client.Problem{}
	}
	const action = "Send the same `CONFIG SET requirepass` to every node, and update their files. If a rolling restart changes the password, finish it."
	open := aboutNodes(st, client.ProblemPasswordMismatch, "no password is set on %s, although other nodes have one", action,
		func(n *client.NodeStatus) bool { return groupOf(n) < 0 })
	if open.Kind != "" {
		return open
	}
	return aboutNodes(st, client.ProblemPasswordMismatch, "the password of %s differs from that of other nodes", action,
		func(n *client.NodeStatus) bool { return groupOf(n) != 0 && groupOf(n) != largest })
}
