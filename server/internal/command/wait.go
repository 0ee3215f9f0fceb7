package command

import (
	"github.com/ringcache/ringcache/server/internal/storage/store"
	"github.com/ringcache/ringcache/server/resp"
)

// ReplicaWait is a parsed WAIT or WAITAOF. Execute's caller does the waiting, since it knows the replication state.
type ReplicaWait struct {
	Replicas int64 // number of replicas that must have all of the session's writes
	Millis   int64 // timeout; 0 for none
	Disk     bool  // WAITAOF: replicas count once their journals have synced the writes
	Local    bool  // WAITAOF: so must the journals of the primaries
}

// ErrAOFOff is the reply to a WAITAOF with numlocal, while appendonly is off.
const ErrAOFOff = "ERR WAITAOF cannot be used when numlocal is set but appendonly is disabled."

// AppendOnly reports whether the cluster of c's node keeps journals.
func AppendOnly(c *Ctx) bool {
	n, ok := c.Node.(interface{ AppendOnly() bool })
	return ok && n.AppendOnly()
}

const (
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
			Name: "waitaof", Arity: 4, Flags: NoScript | WaitsForReplicas | ClusterWide, ACL: []string{"connection"}, Tips: tips,
			Group: "generic", Since: "7.2.0", Complexity: "O(1)",
			Summary: "Blocks until this connection's writes are synced to disk, or until the timeout.",
			Params:  []Param{IntParam("numlocal"), IntParam("numreplicas"), timeout},
			Note: "`numlocal` stands for the journals of all primaries that the connection has written to. It makes them and their " +
				"replicas sync, whatever `appendfsync` is. Inside `MULTI`, both counts are 0.",
			Route: Local, Fn: NeedsConn(waitaof),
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
	case local > 0 && !AppendOnly(c):
		c.Out.Error(ErrAOFOff)
	default:
		c.wait.replicaWait = &ReplicaWait{Replicas: replicas, Millis: millis, Disk: true, Local: local > 0}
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

// AppendReply appends the reply for the given number of acknowledging replicas. local matters only to WAITAOF.
func (rw *ReplicaWait) AppendReply(dst []byte, proto int, local bool, replicas int64) []byte {
	w := resp.Writer{B: dst, Proto: proto}
	if rw.Disk {
		if w.Array(2); local {
			w.Int(1)
		} else {
			w.Int(0)
		}
	}
	w.Int(replicas)
	return w.B
}
