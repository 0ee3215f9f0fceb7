package session

import (
	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/dispatch/wait"
)

// AtShardPort reports whether the client connected to the shard port. Unlike ShardScoped, it never changes.
func (q *pushQueue) AtShardPort() bool { return q.s.c.Secondary() }

// detectClusterCLI recognizes redis-cli --cluster, which opens with INFO and CLUSTER NODES on the client port, and then
// adds this connection's next result to those from the other nodes' shard ports. That one command becomes shard-scoped,
// so another program with the same opening, which is rare, still sees one cache afterwards. last is the previous
// command, or nil.
func (s *Session) detectClusterCLI(last *command.Row, args [][]byte) {
	if s.parked.Why == wait.Unavailable || s.parked.Why == wait.Busy {
		return // a retry: the command was examined before it was parked
	}
	after := command.OpNone
	if last != nil {
		after = last.Op
	}
	// The shard scope ends after one command. SCAN never gets it: its cursor must suit the next, cluster-wide call.
	if (after != command.OpClusterNodes || s.row.Op == command.OpScan) && !s.c.Secondary() {
		s.setFlag(flagShard, false)
	}
	if s.flags&flagSawInfo == 0 && s.c.Produced() > int64(openingBytes) {
		return
	}
	isInfo := len(args) == 1 && string(args[0]) == "INFO"
	isClusterNodes := len(args) == 2 && string(args[0]) == "CLUSTER" && string(args[1]) == "NODES"
	switch {
	case isInfo && (last == nil || after == command.OpAuth):
		s.setFlag(flagSawInfo, true)
		return
	case isClusterNodes && s.flags&flagSawInfo != 0 && after == command.OpInfo:
		// If this node has no shard port, the others probably have none either.
		if s.mgr.shared.HasShardPort() {
			s.setFlag(flagShard, true)
		}
	}
	s.setFlag(flagSawInfo, false)
}

// openingBytes is the most output that can precede the INFO of redis-cli --cluster: the reply to AUTH.
const openingBytes = len("+OK\r\n")
