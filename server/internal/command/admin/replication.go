package admin

import (
	"strconv"

	"github.com/ringcache/ringcache/server/internal/command"
	"github.com/ringcache/ringcache/server/internal/observe/stats"
)

// Constant values of INFO replication.
const (
	failoverNone   = "no-failover"
	noReplID       = "0000000000000000000000000000000000000000"
	noReplSwitched = -1 // second_repl_offset: there is no previous replication ID
)

// roleRow is ROLE: https://redis.io/docs/latest/commands/role/
func roleRow() *command.Row {
	return &command.Row{
		Name: "role", Arity: 1, Flags: command.NoScript | command.Loading | command.Stale | command.Fast | command.Slow, ACL: []string{"admin", "dangerous"},
		Group: "server", Since: "2.8.12", Complexity: "O(1)",
		Summary: "Reports whether the node is a primary or a replica, and its replication peers.",
		Note: "A node with any primary slot is a `master`. A node that holds only replicas is a `slave` of the node from which " +
			"it replicates the most slots. With `--client-mode standalone`, the client port always reports a `master` without " +
			"replicas.",
		Route: command.Local, Fn: role,
	}
}

func role(c *command.Ctx) {
	w := &c.Out
	r, primary := replicationRole(c, new(nodeOf(c).Stats()))
	if primary == nil {
		w.Array(3)
		w.BulkString("master")
		w.Int(r.Offset)
		online := 0
		for i := range r.Replicas {
			if r.Replicas[i].State == stats.ReplicaOnline {
				online++
			}
		}
		w.Array(online)
		for i := range r.Replicas {
			if rep := &r.Replicas[i]; rep.State == stats.ReplicaOnline {
				w.Array(3)
				w.BulkString(rep.Host)
				w.BulkInt(int64(rep.Port))
				w.BulkInt(rep.Offset)
			}
		}
		return
	}
	src := sourceOf(r, primary.ID)
	state := "connected"
	switch {
	case !src.Connected:
		state = "connect"
	case src.Copies:
		state = "sync"
	}
	w.Array(5)
	w.BulkString("slave")
	w.BulkString(primary.Host)
	w.Int(int64(primary.Port))
	w.BulkString(state)
	w.Int(src.Offset)
}

// sourceOf returns the statistics of the replication stream from the given primary.
func sourceOf(r *stats.ReplicationStats, id string) stats.SourceStats {
	for i := range r.Sources {
		if r.Sources[i].ID == id {
			return r.Sources[i]
		}
	}
	return stats.SourceStats{ID: id, LastSec: -1}
}

// infoReplication reports the same role as CLUSTER NODES (see mastersOf). Redis has a single replication stream, so the
// figures here are sums over all of the node's streams.
func infoReplication(w *infoWriter, c *command.Ctx, s *stats.Snapshot) {
	w.title("Replication")
	r, primary := replicationRole(c, s)
	if primary == nil {
		w.str("role", "master")
	} else {
		infoReplicaRole(w, primary, sourceOf(r, primary.ID))
	}
	// Clients pass connected_slaves to WAIT, so it counts the replicas that every write reaches. The lines below list
	// more nodes where different slots have different replicas.
	w.int("connected_slaves", int64(min(len(r.Replicas), r.MinInSync)))
	if r.MinReplicas > 0 {
		w.int("min_slaves_good_slaves", int64(r.Good))
	}
	for i := range r.Replicas {
		rep := &r.Replicas[i]
		w.str("slave"+strconv.Itoa(i), "ip="+rep.Host+",port="+strconv.Itoa(rep.Port)+",state="+rep.State+
			",offset="+strconv.FormatInt(rep.Offset, 10)+",lag="+strconv.FormatInt(rep.LagSec, 10))
	}
	w.str("master_failover_state", failoverNone)
	w.str("master_replid", s.RunID)
	w.str("master_replid2", noReplID)
	w.int("master_repl_offset", r.Offset)
	w.int("second_repl_offset", noReplSwitched)
	active := r.Offset > 0 || len(r.Replicas) > 0
	w.flag("repl_backlog_active", active)
	w.int("repl_backlog_size", r.KeptAtMost)
	first := int64(0)
	if active {
		first = r.Offset - r.Kept + 1
	}
	w.int("repl_backlog_first_byte_offset", first)
	w.int("repl_backlog_histlen", r.Kept)
}

// infoReplicaRole writes the INFO fields of a node that holds only replicas.
func infoReplicaRole(w *infoWriter, n *TopologyNode, src stats.SourceStats) {
	w.str("role", "slave")
	w.str("master_host", n.Host)
	w.int("master_port", int64(n.Port))
	link := "down"
	if src.Connected {
		link = "up"
	}
	w.str("master_link_status", link)
	w.int("master_last_io_seconds_ago", src.LastSec)
	w.flag("master_sync_in_progress", src.Copies)
	w.int("slave_read_repl_offset", src.Offset)
	w.int("slave_repl_offset", src.Offset)
	if !src.Connected {
		w.int("master_link_down_since_seconds", src.LastSec)
	}
	w.int("slave_priority", 100)
	w.int("slave_read_only", 1)
	w.int("replica_announced", 1)
}
