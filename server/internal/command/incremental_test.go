package command

import (
	"fmt"
	"strings"
	"testing"
)

// Incremental replies must equal inline ones.
func TestIncrementalReplies(t *testing.T) {
	const n = OffloadThreshold + 700
	cl := newCluster(1)
	fill := func(verb, key string, element func(i int) string) {
		var b strings.Builder
		fmt.Fprintf(&b, "%s {s}%s", verb, key)
		for i := range n {
			b.WriteString(" " + element(i))
		}
		cl.text(b.String())
	}
	fill("RPUSH", "l", func(i int) string { return fmt.Sprint(i * 7919 % 10007) })
	fill("SADD", "s", func(i int) string { return fmt.Sprint("m", i) })
	fill("ZADD", "z", func(i int) string { return fmt.Sprint(i%100, " m", i) })
	fill("HSET", "h", func(i int) string { return fmt.Sprint("f", i, " ", i) })
	fill("HSET", "ttl", func(i int) string { return fmt.Sprint("f", i, " ", i) })
	cl.text("HPEXPIRE {s}ttl 10 FIELDS 2 f1 f2")
	cl.text("HPEXPIRE {s}ttl 100000 FIELDS 1 f3")
	for i := range n {
		cl.text(fmt.Sprintf("XADD {s}x %d-%d f v%d", i/3+1, i%3, i))
	}
	c := cl.nodes[0]
	c.Now += 1000 // two fields have expired, but are still stored
	stamp := Stamp{1, 1}
	c.StampOf = func(uint16) Stamp { return stamp }
	run := func(line string, proto int, reserve func(int64) Admission) (string, *Job) {
		c.Args, c.Out.B, c.Out.Proto = words(line), nil, proto
		c.Slot, c.ReserveOffload = testSlot([]byte("{s}")), reserve
		c.Execute(testTable.Lookup(c.Args))
		return string(c.Out.B), c.TakeJob()
	}
	yes := admitJob
	begin := func(line string, proto int) (*Job, *Ctx) {
		t.Helper()
		reply, job := run(line, proto, yes)
		if job == nil || !job.IsIncremental() || reply != "" {
			t.Fatalf("%s: no steps, %.60q", line, reply)
		}
		for _, arg := range c.Args { // the request buffer is reused before the steps run
			clear(arg)
		}
		other := &Ctx{Env: Env{KS: c.KS, Table: c.Table, SlotOf: c.SlotOf, StampOf: c.StampOf}, Call: Call{Row: c.Row, Now: c.Now, Slot: c.Slot}}
		other.Out.Proto = proto
		other.Now += 1_000_000 // a field that expires between the steps stays in the reply
		return job, other
	}
	for _, line := range []string{
		"DUMP {s}h", "DUMP {s}s", "DUMP {s}z", "HGETALL {s}h", "HKEYS {s}h", "HVALS {s}h", "SMEMBERS {s}s", "LRANGE {s}l 0 -1", "LRANGE {s}l 100 -200", "ZRANGE {s}z 0 -1", "ZREVRANGE {s}z 5 -3 WITHSCORES",
		"HGETALL {s}ttl", "HKEYS {s}ttl", "HVALS {s}ttl", "HRANDFIELD {s}ttl 99999 WITHVALUES",
		"ZRANGE {s}z 0 98 BYSCORE WITHSCORES", "XRANGE {s}x - +", "XREVRANGE {s}x + -", "XRANGE {s}x 5 + COUNT 16500", "XREVRANGE {s}x + 5-1 COUNT 16500",
	} {
		for proto := 2; proto <= 3; proto++ {
			want, _ := run(line, proto, nil)
			job, other := begin(line, proto)
			steps := 1
			for done, ok := job.Step(other); !done; done, ok = job.Step(other) {
				if !ok {
					t.Fatalf("%s: Step failed although the key is unchanged", line)
				}
				steps++
			}
			if got := string(other.Out.B); got != want {
				t.Errorf("%s, protocol %d: %d bytes beginning with %.60q, want %d with %.60q", line, proto, len(got), got, len(want), want)
			}
			if steps < OffloadThreshold/StepElements {
				t.Errorf("%s: %d steps", line, steps)
			}
		}
	}
	for _, line := range []string{"HGETALL {s}none", "LRANGE {s}l 5 100", "ZRANGE {s}z 5 100", "XRANGE {s}x 5 9", "XRANGE {s}x - + COUNT 9", "XREVRANGE {s}x 9 5"} {
		if _, job := run(line, 2, yes); job != nil {
			t.Errorf("%s: a small reply is incremental", line)
		}
	}
	job, other := begin("HRANDFIELD {s}ttl -99999", 2)
	for done, ok := false, true; ok && !done; {
		done, ok = job.Step(other)
	}
	if got := string(other.Out.B); strings.Count(got, "$") != 99999 || strings.Contains(got, "\nf1\r") {
		t.Errorf("HRANDFIELD: %d fields, or an expired one", strings.Count(got, "$"))
	}
	job, other = begin("SMEMBERS {s}s", 2)
	job.Step(other)
	stamp.Seq++
	if _, ok := job.Step(other); ok {
		t.Error("a reply goes on after the slot has changed")
	}
}
