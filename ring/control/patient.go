package control

import (
	"errors"
	"net"
	"os"
	"time"

	"github.com/hashicorp/raft"
)

// Raft's transport has one timeout for all calls, and it must be short, so that heartbeats find a broken connection.
// But entries, votes and snapshots are answered only after synced writes, and Raft starts over if the reply is late. On
// a slow disk, a vote or a snapshot would never succeed. So the wait goes on while the reply is still worth having.

// patientTimeouts bounds that extra wait in NodeTimeouts, because a single connection may be broken.
const patientTimeouts = 5

// rpcTimeout returns the timeout of Raft's calls.
func rpcTimeout(nodeTimeout time.Duration) time.Duration { return nodeTimeout / 2 }

// awaitsReply reports whether this node is a candidate, or leads a peer that still answers heartbeats.
func (t *ackTransport) awaitsReply(id raft.ServerID) bool {
	r := t.disk.raft.Load()
	if r == nil || t.isMute() {
		return false
	}
	return r.State() == raft.Candidate || t.ackedWithin(id, rpcTimeout(t.nodeTimeout))
}

// patientConn is an outgoing Raft connection whose reads outlast their deadline while awaited returns true.
type patientConn struct {
	net.Conn
	nodeTimeout time.Duration
	awaited     func() bool
}

func (c *patientConn) Read(p []byte) (int, error) {
	step := rpcTimeout(c.nodeTimeout)
	for extra := time.Duration(0); ; extra += step {
		n, err := c.Conn.Read(p)
		late := n == 0 && errors.Is(err, os.ErrDeadlineExceeded)
		if !late || extra >= patientTimeouts*c.nodeTimeout || !c.awaited() {
			return n, err
		}
		_ = c.SetReadDeadline(time.Now().Add(step)) // if the connection is closed, Read says so
	}
}
