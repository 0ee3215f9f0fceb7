package session

import "github.com/ringcache/ringcache/server/internal/command"

// AtShardPort reports whether the client has connected to the shard port. Unlike OfShard, it never changes.
func (q *pushQueue) AtShardPort() bool { return q.s.c.Side() }

// opens looks at how a connection begins. redis-cli --cluster connects to the address that its user gave, asks INFO, then CLUSTER NODES, and then on the same
// connection for what it adds up, with all other nodes' at their shard ports. No other client begins so, as a rule: those that ask INFO first write it otherwise,
// or introduce themselves before. So that a program which does begin so goes on seeing one cache, it is for the next question only, and redis-cli asks no more.
// last is the command before this one, or nil.
func (s *Session) opens(last *command.Row, args [][]byte) {
	if s.parked.why == parkHold || s.parked.why == parkWait {
		return // it was looked at before it had to wait
	}
	after := command.OpNone
	if last != nil {
		after = last.Op
	}
	if (after != command.OpClusterNodes || s.row.Op == command.OpScan) && !s.c.Side() { // the next SCAN goes on at all nodes where this one ends
		s.setFlag(flagShard, false)
	}
	if s.flags&flagOpened == 0 && s.c.Produced() > int64(openingBytes) {
		return
	}
	switch {
	case len(args) == 1 && string(args[0]) == "INFO" && (last == nil || after == command.OpAuth):
		s.setFlag(flagOpened, true)
		return
	case len(args) == 2 && string(args[0]) == "CLUSTER" && string(args[1]) == "NODES" && s.flags&flagOpened != 0 && after == command.OpInfo:
		// Where this node has told of no shard port, the other nodes have not either, as a rule, and are asked at their client ports.
		if s.l.node.HasShard() {
			s.setFlag(flagShard, true)
		}
	}
	s.setFlag(flagOpened, false)
}

// openingBytes is the most that a connection was answered before redis-cli --cluster asks its first question: the reply to AUTH.
const openingBytes = len("+OK\r\n")
