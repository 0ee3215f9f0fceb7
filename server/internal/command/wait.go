package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// ReplicaWait is a parsed WAIT or WAITAOF. Execute's caller does the waiting, since it knows the replication state.
type ReplicaWait struct {
	Replicas int64 // number of replicas that must have all of the session's writes
	Millis   int64 // timeout; 0 for none
	Disk     bool  // WAITAOF, which no replica ever satisfies
}

const (
	errAOFOff       = "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled."
	errNumLocal     = "ERR value is out of range, value must between 0 and 1"
	errMustPositive = "ERR value is out of range, must be positive"
)

func waitRows() []*Row {
	timeout := IntParam("timeout")
	tips := []string{"request_policy:all_shards", "response_policy:agg_min"}
	return []*Row{
		{
			Name: "wait", Arity: 3, Flags: WaitsForReplicas | ClusterWide, ACL: []string{"connection"}, Tips: tips,
			Group: "generic", Since: "3.0.0", Complexity: "O(1)",
			Summary: "Blocks until `numreplicas` replicas have this connection's writes, or until the timeout.",
			Params:  []Param{IntParam("numreplicas"), timeout},
			Note: "Covers the connection's writes to all primaries. With `--acks in-sync`, every in-sync replica already has a " +
				"write when it is acknowledged.",
			Route: Local, Fn: NeedsConn(wait),
		},
		{
			Name: "waitaof", Arity: 4, Flags: NoScript | WaitsForReplicas, ACL: []string{"connection"}, Tips: tips,
			Group: "generic", Since: "7.2.0", Complexity: "O(1)",
			Summary: "In Redis, blocks until writes are on disk.",
			Params:  []Param{IntParam("numlocal"), IntParam("numreplicas"), timeout},
			Note:    "ringcache has no persistence: a `numlocal` of 1 fails, as in Redis without `appendonly`, and the replica count is always 0.",
			Route:   Local, Fn: NeedsConn(waitaof),
		},
	}
}

func wait(c *Ctx) {
	replicas, ok := store.ParseInt(c.Args[1])
	if !ok {
		c.Out.Error(resp.ErrNotInteger)
		return
	}
	if millis, ok := millisArg(c, 2); ok {
		c.wait.replicaWait = &ReplicaWait{Replicas: replicas, Millis: millis}
	}
}

func waitaof(c *Ctx) {
	local, isInt := store.ParseInt(c.Args[1])
	switch {
	case !isInt:
		c.Out.Error(resp.ErrNotInteger)
		return
	case local < 0 || local > 1:
		c.Out.Error(errNumLocal)
		return
	}
	replicas, isInt := store.ParseInt(c.Args[2])
	if !isInt || replicas < 0 {
		c.Out.Error(errMustPositive)
		return
	}
	millis, ok := millisArg(c, 3)
	switch {
	case !ok:
	case local > 0:
		c.Out.Error(errAOFOff)
	default:
		c.wait.replicaWait = &ReplicaWait{Replicas: replicas, Millis: millis, Disk: true}
	}
}

// millisArg parses argument i as a timeout in milliseconds, or replies with an error.
func millisArg(c *Ctx, i int) (millis int64, ok bool) {
	millis, ok = store.ParseInt(c.Args[i])
	switch {
	case !ok:
		c.Out.Error(errTimeoutNotInt)
	case millis < 0:
		c.Out.Error(errTimeoutNegative)
		ok = false
	}
	return millis, ok
}

// TakeReplicaWait returns and clears the last command's ReplicaWait, or nil if the command has replied.
func (c *Ctx) TakeReplicaWait() *ReplicaWait {
	a := c.wait.replicaWait
	c.wait.replicaWait = nil
	return a
}

// AppendReply appends the reply for the given number of acknowledging replicas.
func (rw *ReplicaWait) AppendReply(dst []byte, proto int, replicas int64) []byte {
	w := resp.Writer{B: dst, Proto: proto}
	if rw.Disk {
		w.Array(2)
		w.Int(0)
	}
	w.Int(replicas)
	return w.B
}
