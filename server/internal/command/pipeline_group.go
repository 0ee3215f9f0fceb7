package command

import (
	"github.com/ringcache/ringcache/server/resp"
)

// Pipeline groups.
//
// A multi-slot write holds its slot locks for one round trip to the replicas, which would serialize a pipeline of such
// writes. So consecutive writes to the same slots travel as one request:
//
//	name | keys of the first member | concatenated requests of all members
//
// The primary runs any prefix of the members and returns an array of their replies. The client's node resends the rest.
// Only a group commit in package driver runs members, or for scripts a longscript.Group. Every other path returns
// [EmptyGroupReply], so groups need no special handling during handoff or failover.

const pipelineGroupName = "exec-convoy"

// EmptyGroupReply is the reply to a pipeline group of which no member ran.
var EmptyGroupReply = []byte("*0\r\n")

func (t *Table) pipelineGroupRow() *Row {
	return &Row{
		Name: pipelineGroupName, entry: entry{fullName: pipelineGroupName, keyed: keyMany, number: t.Len()}, Arity: -3, Flags: Write | FreesMemory | DenyOOM | pipelineGroup, FirstKey: 1, LastKey: -2, KeyStep: 1, Group: "generic",
		Fn: func(c *Ctx) { c.Out.Raw(EmptyGroupReply) },
	}
}

// IsPipelineGroup reports whether the row is the internal pipeline group request.
func (r *Row) IsPipelineGroup() bool { return r.Has(pipelineGroup) }

// AppendPipelineGroup appends a group request as RESP. args and the key positions are those of the first member.
func AppendPipelineGroup(dst []byte, args [][]byte, keys []int, members []byte) []byte {
	w := resp.Writer{B: dst}
	w.Array(len(keys) + 2)
	w.BulkString(pipelineGroupName)
	for _, i := range keys {
		w.Bulk(args[i])
	}
	w.Bulk(members)
	return w.B
}

// AllowedInPipelineGroup reports whether the command depends only on its keys, and so may appear in a group.
func (r *Row) AllowedInPipelineGroup() bool {
	return r.Queueable() && r.Flags&(NoMulti|Protected|PubSub|Blocking|StoresResult|scripted|sorts|batch|pipelineGroup) == 0 && !r.IsInternal()
}

// CanJoinPipelineGroup reports whether a request is a write command or transaction that depends only on its keys.
func (t *Table) CanJoinPipelineGroup(row *Row, args [][]byte) bool {
	if row == nil || !row.ArityOK(len(args)) || !row.Has(Write) || row.Has(allSlots) {
		return false
	}
	if !row.IsTransaction() {
		return row.AllowedInPipelineGroup() && row.Strategy != InParts && !row.IsReadOnly(args) && !row.IsSlow(args)
	}
	p := readPlan(args)
	for p.next() {
		if called := t.Lookup(p.args); p.watched() || called == nil || !called.AllowedInPipelineGroup() {
			return false
		}
	}
	return !p.malformed
}

// MaxGroupedScripts limits the members of a pipeline group of scripts.
const MaxGroupedScripts = 16

// IsGroupableScript reports whether the command is EVAL or EVALSHA.
func (r *Row) IsGroupableScript() bool { return r.RunsScript() && r.Has(Write) && !r.CallsFunction() }
