package command

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Offloaded commands must give the same replies as inline ones.
func TestOffloadedReads(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	const n = OffloadThreshold + 100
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
	fill("SADD", "s2", func(i int) string { return fmt.Sprint("m", 3*i) })
	fill("SADD", "ints", func(i int) string { return fmt.Sprint(5 * i) })
	fill("ZADD", "z", func(i int) string { return fmt.Sprint(i%100, " m", i) })
	fill("ZADD", "z2", func(i int) string { return fmt.Sprint(i%7, " m", 2*i) })
	fill("GEOADD", "g", func(i int) string { return fmt.Sprint(float64(i%200)/10, " ", float64(i/200)/10, " m", i) })
	cl.text("RPUSH {s}words a b c")
	c := cl.nodes[0]
	run := func(line string, reserve func(int64) Admission) (reply string, offloaded bool) {
		c.Args, c.Out.B = words(line), nil
		c.Slot, c.ReserveOffload = testSlot([]byte("{s}")), reserve
		c.Execute(testTable.Lookup(c.Args))
		if !c.HasJob() {
			return string(c.Out.B), false
		}
		if len(c.Out.B) > 0 {
			t.Errorf("%s: both replied and offloaded", line)
		}
		for _, arg := range c.Args { // the request buffer is reused before the job runs
			for i := range arg {
				arg[i] = '?'
			}
		}
		worker := Ctx{Env: Env{Table: testTable, WorkBudget: testBudget(1<<30, testTimeout)}}
		job := c.TakeJob()
		worker.WorkBudget.TryAcquire(job.budget)
		worker.RunJob(job)
		if taken, _ := worker.WorkBudget.Usage(); taken != 0 {
			t.Errorf("%s: %d bytes of budget leaked", line, taken)
		}
		return string(worker.Out.B), true
	}
	for _, tc := range []struct {
		line    string
		inOrder bool
	}{
		{"SORT {s}l", true},
		{"SORT {s}l DESC LIMIT 5 100 GET # GET #", true},
		{"SORT_RO {s}s ALPHA", true},
		{"SORT {s}s", true}, // an error
		{"SORT {s}l BY {s}w_*", true},
		{"ZUNION 2 {s}z {s}z2 WEIGHTS 2 3 WITHSCORES", true},
		{"ZINTER 3 {s}z {s}z2 {s}s AGGREGATE MAX WITHSCORES", true},
		{"ZUNION 3 {s}z {s}z2 {s}s WEIGHTS 1 2 4 AGGREGATE COUNT WITHSCORES", true},
		{"ZDIFF 2 {s}z {s}s2 WITHSCORES", true},
		{"ZINTERCARD 2 {s}z {s}z2", true},
		{"ZINTERCARD 2 {s}z {s}z2 LIMIT 9000", true},
		{"SUNION {s}s {s}s2 {s}ints", false},
		{"SINTER {s}s {s}s2", false},
		{"SDIFF {s}s {s}s2", false},
		{"SDIFF {s}ints {s}s2", false},
		{"SDIFF {s}s {s}s2" + strings.Repeat(" {s}none", 20), false},
		{"SINTERCARD 2 {s}s {s}s2", true},
		{"SINTERCARD 2 {s}s {s}s2 LIMIT 9000", true},
		{"GEOSEARCH {s}g FROMLONLAT 5 5 BYRADIUS 20000 km ASC WITHDIST", true},
		{"GEOSEARCH {s}g FROMLONLAT 5 5 BYBOX 5000 5000 km WITHCOORD", true},
		{"GEOSEARCH {s}g FROMMEMBER m7 BYRADIUS 20000 km DESC COUNT 10 WITHHASH", true},
		{"GEOSEARCH {s}g BYPOLYGON 3 -1 -1 30 0 0 10 WITHDIST", true},
		{"GEORADIUS {s}g 5 5 20000 km COUNT 10", true},
	} {
		want, offloaded := run(tc.line, nil)
		if offloaded {
			t.Fatalf("%s: offloaded without a worker", tc.line)
		}
		got, offloaded := run(tc.line, func(size int64) Admission {
			if size <= n*elementOverhead {
				return AdmitInline
			}
			return AdmitJob
		})
		if !offloaded {
			t.Errorf("%s: not offloaded", tc.line)
		}
		if !tc.inOrder {
			got, want = linesInOrder(got), linesInOrder(want)
		}
		if got != want {
			t.Errorf("%s: %.200q, want %.200q", tc.line, got, want)
		}
		if got, offloaded := run(tc.line, admitInline); offloaded || tc.inOrder && got != want {
			t.Errorf("%s: offloaded without budget, or the reply differs", tc.line)
		}
	}
	for _, line := range []string{
		"SORT {s}words ALPHA", "SORT {s}l BY nosort LIMIT 0 10", "SORT {s}l GET {s}w_*", "SINTER {s}s {s}none", "ZINTERCARD 2 {s}z {s}z2 LIMIT 5",
		"GEOSEARCH {s}g FROMLONLAT 5 5 BYRADIUS 1 km", "GEOSEARCH {s}g FROMLONLAT 5 5 BYRADIUS 20000 km COUNT 3 ANY",
	} {
		if _, offloaded := run(line, admitJob); offloaded {
			t.Errorf("%s: offloaded, want inline", line)
		}
	}
}

// With many small sources, ZDIFF switches to subtraction, which must give the same result.
func TestDifferenceOfManySources(t *testing.T) {
	cl := newCluster(1)
	cl.text("ZADD {s}z 1 a 2 b 3 7 4 8 5 c")
	cl.text("ZADD {s}other 9 b 9 x")
	cl.text("SADD {s}ints 7 9")
	for _, sources := range []string{" {s}z {s}other {s}ints", " {s}ints {s}other {s}z"} {
		want := cl.text("ZDIFF 3" + sources + " WITHSCORES")
		if got := cl.text("ZDIFF 103" + sources + strings.Repeat(" {s}none", 100) + " WITHSCORES"); got != want {
			t.Errorf("ZDIFF of%s and missing keys: %q, want %q", sources, got, want)
		}
	}
}

// A worker that copies n sources must do O(n) version checks.
func TestPreparingChecksEachSourceOnce(t *testing.T) {
	const sources, members = 200, OffloadThreshold/200 + 1
	cl := newCluster(1)
	line := "SUNIONSTORE {s}union"
	for i := range sources {
		key := fmt.Sprint(" {s}", i)
		line += key
		for m := range members {
			cl.text(fmt.Sprint("SADD", key, " m", m))
		}
	}
	c, checks := cl.nodes[0], 0
	c.Args, c.Slot, c.ReserveOffload = words(line), testSlot([]byte("{s}")), admitJob
	c.StampOf = func(uint16) Stamp { checks++; return Stamp{} }
	c.Execute(testTable.Lookup(c.Args))
	job := c.TakeJob()
	worker := Ctx{Env: Env{Table: testTable, WorkBudget: testBudget(1<<30, testTimeout), KS: c.KS, SlotOf: c.SlotOf, StampOf: c.StampOf}}
	worker.WorkBudget.TryAcquire(job.budget)
	checks = 0
	if worker.RunJob(job); worker.Prepared.value == nil || checks > 2*sources {
		t.Errorf("%d checks for %d sources; prepared: %t", checks, sources, worker.Prepared.value != nil)
	}
}

func linesInOrder(reply string) string {
	lines := strings.Split(reply, "\r\n")
	slices.Sort(lines)
	return strings.Join(lines, "|")
}

// admitJob answers like an idle event loop.
func admitJob(bytes int64) Admission {
	if bytes == 0 { // the handler asks only for its turn
		return AdmitInline
	}
	return AdmitJob
}

func admitInline(int64) Admission { return AdmitInline }
