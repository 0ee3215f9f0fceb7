package boottest

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/server/internal/nodetest"
)

// Status is zero if the node does not answer.
func (n *Node) Status() (s client.Status) {
	s.Raw = n.DoJSON("CLUSTER STATUS", &s)
	return s
}

// DoJSON decodes a bulk reply as JSON, and also returns it undecoded.
func (n *Node) DoJSON(line string, into any) []byte {
	reply := n.Do(line)
	if _, text, ok := strings.Cut(reply, "|"); ok && reply[0] == '$' {
		_ = json.Unmarshal([]byte(strings.TrimSuffix(text, "|")), into) // the caller sees zero values
	}
	return []byte(reply)
}

// Dial opens a client connection, which the caller must close.
func (n *Node) Dial() (*nodetest.Client, error) {
	nc, err := n.Cluster.Net.Dial(context.Background(), n.Addr)
	if err != nil {
		return nil, err
	}
	return &nodetest.Client{TB: n.Cluster.T, Conn: nc, Reader: bufio.NewReader(nc)}, nil
}

// Exchange sends a pipeline, and returns the last reply. A line that starts with "*" is already encoded.
func Exchange(cl *nodetest.Client, lines ...string) (reply string, err error) {
	var request []byte
	for _, line := range lines {
		if line[0] != '*' {
			line = nodetest.Cmd(line)
		}
		request = append(request, line...)
	}
	_, err = cl.Conn.Write(request)
	for i := 0; i < len(lines) && err == nil; i++ {
		reply, err = cl.TryReply()
	}
	return reply, err
}

// Do is Exchange on a new connection. It returns a connection error like an error reply.
func (n *Node) Do(lines ...string) (reply string) {
	cl, err := n.Dial()
	if err == nil {
		defer cl.Conn.Close()
		reply, err = Exchange(cl, lines...)
	}
	if err != nil {
		return "-CONNECTION " + err.Error()
	}
	return reply
}

// Background is Do on another goroutine.
func (n *Node) Background(lines ...string) <-chan string {
	reply := make(chan string, 1)
	go func() { reply <- n.Do(lines...) }()
	return reply
}

// Want fails the test unless Do returns reply.
func (n *Node) Want(reply string, lines ...string) {
	n.Cluster.T.Helper()
	if got := n.Do(lines...); got != reply {
		n.Cluster.T.Fatalf("%.200q: got %.200q, want %.200q", lines, got, reply)
	}
}

// AwaitReply repeats Do until it returns reply.
func (n *Node) AwaitReply(reply string, lines ...string) {
	n.Cluster.T.Helper()
	n.Cluster.Await(fmt.Sprintf("%q to return %q", lines, reply), func() bool { return n.Do(lines...) == reply })
}

// Holders returns the nodes of a key's slot according to n, the primary first.
func (n *Node) Holders(key string) (nodes []*Node) {
	n.Cluster.T.Helper()
	var ranges []struct {
		Start, End int
		Nodes      []*Node
	}
	// An entry of CLUSTER SLOTS is two integers, and then an array for each node, whose only integer is its shard port.
	words := strings.Split(n.Do("CLUSTER SLOTS"), "|")
	for i := 1; i < len(words); i++ {
		if !strings.HasPrefix(words[i], ":") {
			continue
		}
		number, _ := strconv.Atoi(words[i][1:])
		if end, isRange := strings.CutPrefix(words[i+1], ":"); isRange {
			ranges = slices.Grow(ranges, 1)[:len(ranges)+1]
			ranges[len(ranges)-1].Start = number
			ranges[len(ranges)-1].End, _ = strconv.Atoi(end)
			i++
			continue
		}
		for _, x := range n.Cluster.Nodes {
			if port, _ := strconv.Atoi(x.Settings["port"]); number == port || number == port+config.ShardPortOffset {
				ranges[len(ranges)-1].Nodes = append(ranges[len(ranges)-1].Nodes, x)
			}
		}
	}
	for _, r := range ranges {
		if slot := int(nodetest.SlotOf(key)); r.Start <= slot && slot <= r.End {
			return r.Nodes
		}
	}
	n.Cluster.T.Fatalf("no node has the slot of %s", key)
	return nil
}

// OwnStatus returns the node's entry in its own status.
func (n *Node) OwnStatus() client.NodeStatus {
	nodes := n.Status().Nodes
	return nodes[slices.IndexFunc(nodes, func(s client.NodeStatus) bool { return s.Addr == n.Addr })]
}

// WantNoError fails the test if a command returns an error.
func (n *Node) WantNoError(line string) {
	n.Cluster.T.Helper()
	if got := n.Do(line); got[0] == '-' {
		n.Cluster.T.Fatalf("%s: %s", line, got)
	}
}
