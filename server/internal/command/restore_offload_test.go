package command

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/resp"
)

// runArgs runs a command on the first node, and returns its reply.
func (cl *cluster) runArgs(args ...string) string {
	c := cl.nodes[0]
	c.Args, c.Out, c.Now = nil, resp.Writer{Proto: 2}, cl.now
	for _, arg := range args {
		c.Args = append(c.Args, []byte(arg))
	}
	c.Slot = c.SlotOf(c.Args[1])
	c.Execute(c.Table.Lookup(c.Args))
	return string(c.Out.B)
}

// An offloaded RESTORE must give the same result as an inline one, whatever happens to the slot meanwhile.
func TestOffloadedRestore(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	cl := newCluster(1)
	c := cl.nodes[0]
	var members, pairs strings.Builder
	for i := range uint64(OffloadThreshold + 4000) {
		name := fmt.Sprintf("%x%x%x%x", i*0x9e3779b97f4a7c15, i*0xc2b2ae3d27d4eb4f, i*0x165667b19e3779f9, ^i*0xd6e8feb86659fd93)
		fmt.Fprint(&members, " ", name)
		fmt.Fprint(&pairs, " ", i%100, ".", i, " ", name)
	}
	runOffloaded := func(meanwhile string, args ...string) string {
		t.Helper()
		stamp := func(uint16) Stamp { return Stamp{Seq: uint64(len(cl.sinks[0].effects))} }
		c.ReserveOffload, c.StampOf = admitJob, stamp
		if reply := cl.runArgs(args...); reply != "" || !c.HasJob() {
			t.Fatalf("not offloaded, and the reply is %q", reply)
		}
		job, worker := c.TakeJob(), Ctx{Env: Env{KS: c.KS, Table: c.Table, SlotOf: c.SlotOf, StampOf: stamp, WorkBudget: testBudget(1<<40, testTimeout)}}
		worker.WorkBudget.TryAcquire(job.budget)
		worker.RunJob(job)
		cl.text(meanwhile)
		c.Prepared = worker.Prepared
		reply := cl.runArgs(args...)
		c.ReserveOffload, c.StampOf, c.Prepared = nil, nil, nil
		c.Discard(worker.Prepared)
		return reply
	}
	for _, fill := range []string{"SADD {s}k" + members.String(), "RPUSH {s}k" + members.String(), "ZADD {s}k" + pairs.String(), "HSET {s}k" + pairs.String()} {
		cl.text("DEL {s}k {s}to {s}busy")
		cl.text(fill)
		text, _ := resp.ParseBulk([]byte(cl.text("DUMP {s}k")))
		payload := string(text)
		if reply := runOffloaded("SET {s}to v", "RESTORE", "{s}to", "5000000000000", payload, "REPLACE", "ABSTTL"); reply != "+OK\r\n" {
			t.Fatalf("%.5s: %q", fill, reply)
		}
		if cl.text("DUMP {s}to") != cl.text("DUMP {s}k") && cl.text("TYPE {s}k") == "+zset\r\n" ||
			len(cl.text("DUMP {s}to")) != len(cl.text("DUMP {s}k")) || cl.text("PEXPIRETIME {s}to") != ":5000000000000\r\n" {
			t.Errorf("%.5s: the key has something else", fill)
		}
		if reply := runOffloaded("SET {s}busy v", "RESTORE", "{s}busy", "0", payload); reply != "-"+resp.ErrBusyKey+"\r\n" {
			t.Errorf("%.5s to a key that has come meanwhile: %q", fill, reply)
		}
		if reply := runOffloaded("SET {s}x 1", "RESTORE", "{s}to", "0", "x"+payload, "REPLACE"); reply != "-"+errPayload+"\r\n" {
			t.Errorf("%.5s with a wrong checksum: %q", fill, reply)
		}
		newer := versioned(payload[:len(payload)-10], 15)
		if reply := runOffloaded("SET {s}x 1", "RESTORE", "{s}newer", "0", string(newer), "REPLACE"); reply != "+OK\r\n" {
			t.Errorf("%.5s of a newer version: %q", fill, reply)
		}
		wantNoNewerEffect(t, cl)
		if want, got := dump(c.KS), replayed(t, cl.sinks[0].effects); !maps.Equal(want, got) {
			t.Errorf("%.5s: a replica has something else", fill)
		}
	}
}
