package command

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// An offloaded write must store the same result as an inline one, even if its keys change meanwhile.
func TestOffloadedWrites(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	const n = OffloadThreshold + 100
	cl := newCluster(1)
	var list, set, set2, ints, places strings.Builder
	for i := range n {
		fmt.Fprint(&list, " ", i*7919%10007)
		fmt.Fprint(&set, " ", i%100, " m", i)
		fmt.Fprint(&set2, " m", 2*i)
		fmt.Fprint(&ints, " ", i)
		fmt.Fprint(&places, " ", float64(i%200)/10, " ", float64(i/200)/10, " m", i)
	}
	cl.text("RPUSH {s}l" + list.String())
	cl.text("ZADD {s}z" + set.String())
	cl.text("SADD {s}s" + set2.String())
	cl.text("GEOADD {s}g" + places.String())
	cl.text("SADD {s}ints" + ints.String())
	cl.text("SET {s}b " + strings.Repeat("abcdefg1", 1<<19))
	cl.text("SET {s}b2 " + strings.Repeat("1234", 1<<19))
	cl.text("SET {s}number 12345")
	cl.text("HSET {s}h" + set.String())
	var fields strings.Builder
	for i := range n {
		fmt.Fprint(&fields, " f", i, " v", i)
	}
	cl.text("HSET {s}h" + fields.String())
	cl.text("HSET {s}hx" + fields.String())
	cl.text("HPEXPIREAT {s}hx 4000000000000 FIELDS 2 f1 f2")
	cl.text("PEXPIREAT {s}hx 5000000000000")
	c := cl.nodes[0]
	stamp := func(uint16) Stamp { return Stamp{Seq: uint64(len(cl.sinks[0].effects))} }
	const attempts = 2
	// run repeats line until it replies, applying one change per attempt. It returns how often the work was offloaded.
	run := func(line string, changes ...string) (reply string, offloads int) {
		var prepared *Prepared
		for {
			c.ReserveOffload, c.StampOf, c.Prepared = admitJob, stamp, prepared
			if offloads == attempts {
				c.ReserveOffload = admitInline
			}
			reply = cl.text(line)
			c.ReserveOffload, c.StampOf, c.Prepared = nil, nil, nil
			if prepared != nil {
				c.Discard(prepared)
			}
			if !c.HasJob() {
				return reply, offloads
			}
			worker := Ctx{Env: Env{KS: c.KS, Table: c.Table, SlotOf: c.SlotOf, StampOf: stamp, WorkBudget: testBudget(1<<40, testTimeout)}}
			job := c.TakeJob()
			if !job.Writes() || reply != "" {
				t.Fatalf("%s: a write was offloaded as a read, or replied %q", line, reply)
			}
			worker.WorkBudget.TryAcquire(job.budget)
			if offloads < len(changes) && offloads%2 == 0 { // alternate between changes before and after the job
				cl.text(changes[offloads])
			}
			worker.RunJob(job)
			if offloads < len(changes) && offloads%2 == 1 {
				cl.text(changes[offloads])
			}
			prepared = worker.Prepared
			offloads++
		}
	}
	content := func(key string) string {
		if encoding := cl.text("OBJECT ENCODING " + key); cl.text("TYPE "+key) == "+set\r\n" {
			return encoding + linesInOrder(cl.text("SMEMBERS "+key))
		}
		return cl.text("OBJECT ENCODING "+key) + cl.text("PEXPIRETIME "+key) + cl.text("DUMP "+key)
	}
	for i, tc := range []struct{ line, change string }{
		{"SORT {s}l STORE {s}out", "LPUSH {s}l 5"},
		{"SORT {s}l ALPHA DESC LIMIT 3 9000 GET # STORE {s}out", "LPOP {s}l"},
		{"SORT {s}l STORE {s}l2", "RPUSH {s}l 77"},
		{"ZUNIONSTORE {s}out 2 {s}z {s}s WEIGHTS 2 3", "ZADD {s}z 5 new"},
		{"ZINTERSTORE {s}out 2 {s}z {s}s", "SREM {s}s m0"},
		{"ZDIFFSTORE {s}out 2 {s}z {s}s", "SADD {s}s m1"},
		{"ZRANGESTORE {s}out {s}z 0 -1", "ZADD {s}z 6 newer"},
		{"SUNIONSTORE {s}out {s}s {s}ints", "SADD {s}s more"},
		{"SINTERSTORE {s}out {s}s {s}ints {s}s", "SREM {s}s m4"},
		{"SINTERSTORE {s}out {s}s {s}s", "SREM {s}s m6"},
		{"SDIFFSTORE {s}out {s}ints {s}s", "SREM {s}ints 7"},
		{"GEOSEARCHSTORE {s}out {s}g FROMLONLAT 5 5 BYRADIUS 20000 km COUNT 9000", "ZREM {s}g m5"},
		{"GEORADIUS {s}g 5 5 20000 km STOREDIST {s}out", "ZREM {s}g m6"},
		{"BITOP XOR {s}out {s}b {s}b2 {s}number", "SETBIT {s}b 7 0"},
		{"BITOP OR {s}out {s}b2 {s}b", "APPEND {s}b xyz"},
		{"BITOP ONE {s}out {s}b2 {s}b {s}number", "SETBIT {s}b 7 1"},
		{"ZINTERSTORE {s}out 2 {s}z {s}s AGGREGATE COUNT", "SREM {s}s m8"},
		{"GEOSEARCHSTORE {s}out {s}g COUNT 200 ANY " + zigzag(2*freeEdgeTests), "ZREM {s}g m7"},
		{"BITOP NOT {s}out {s}b", "SETRANGE {s}b 100000 x"},
		{"COPY {s}h {s}out REPLACE", "HSET {s}h f1 new"},
		{"COPY {s}hx {s}out REPLACE", "HPEXPIREAT {s}hx 4000000000001 FIELDS 1 f1"},
		{"COPY {s}s {s}out REPLACE", "SADD {s}s another"},
		{"COPY {s}z {s}out REPLACE", "ZADD {s}z 7 another"},
	} {
		out := "{s}out"
		if strings.HasSuffix(tc.line, "l2") {
			out = "{s}l2"
		}
		same := func(how string, got string, offloads, times int) {
			t.Helper()
			stored := content(out)
			cl.text("DEL " + out)
			want := cl.text(tc.line)
			if c.HasJob() || got != want || stored != content(out) {
				t.Errorf("%s, %s: it answers %q, want %q, or has stored something else", tc.line, how, got, want)
			}
			if offloads != times {
				t.Errorf("%s, %s: offloaded %d times, not %d", tc.line, how, offloads, times)
			}
		}
		got, offloads := run(tc.line, tc.change)
		same("disturbed once", got, offloads, 2)
		if i == 0 || testenv.Soak() { // the run above has ended with an undisturbed attempt too
			got, offloads = run(tc.line)
			same("undisturbed", got, offloads, 1)
		}
		got, offloads = run(tc.line, "SET {s}x 1", "SET {s}x 2")
		same("disturbed always", got, offloads, attempts)
	}
	if reply, offloads := run("SORT {s}s STORE {s}out"); reply != "-ERR One or more scores can't be converted into double\r\n" {
		t.Errorf("SORT of what has no scores: %q after %d times", reply, offloads)
	}
	if want, got := dump(c.KS), replayed(t, cl.sinks[0].effects); !maps.Equal(want, got) {
		t.Error("a replica has something else")
	}
}

// The worker, not the event loop, must copy the sources. It does so in batches, and gives up if a key changes.
func TestSourcesAreCopiedInSteps(t *testing.T) {
	const n = OffloadThreshold + 100
	cl := newCluster(1)
	var set, scored strings.Builder
	for i := range n {
		fmt.Fprint(&set, " m", i)
		fmt.Fprint(&scored, " ", i, " m", i)
	}
	cl.text("SADD {s}s" + set.String())
	cl.text("ZADD {s}z" + scored.String())
	c := cl.nodes[0]
	for _, line := range []string{"SUNIONSTORE {s}out {s}s", "SDIFFSTORE {s}out {s}s {s}none", "ZUNIONSTORE {s}out 2 {s}z {s}s", "COPY {s}s {s}new", "COPY {s}z {s}new"} {
		for _, changes := range []bool{false, true} {
			seq, holds := uint64(0), 0
			c.ReserveOffload, c.StampOf = admitJob, func(uint16) Stamp { return Stamp{Seq: seq} }
			if reply := cl.text(line); reply != "" || !c.HasJob() {
				t.Fatalf("%s: not offloaded, and the reply is %q", line, reply)
			}
			c.ReserveOffload, c.StampOf = nil, nil
			worker := Ctx{Env: Env{KS: c.KS, Table: c.Table, SlotOf: c.SlotOf, WorkBudget: testBudget(1<<40, testTimeout)}}
			worker.StampOf = func(uint16) Stamp {
				holds++
				if changes && holds > n/SnapshotStep/2 {
					seq++
				}
				return Stamp{Seq: seq}
			}
			job := c.TakeJob()
			worker.WorkBudget.TryAcquire(job.budget)
			worker.RunJob(job)
			if !changes && holds < n/SnapshotStep {
				t.Errorf("%s: %d members were copied with %d version checks", line, n, holds)
			}
			if made := worker.Prepared.value != nil; made == changes {
				t.Errorf("%s: a result was made: %v, the keys changed meanwhile: %v", line, made, changes)
			}
			c.Discard(worker.Prepared)
		}
	}
}

// A command that holds slot locks must release the latches while it works on a large collection.
func TestSlotLockHolderReleasesLatches(t *testing.T) {
	cl := newCluster(1)
	var members strings.Builder
	for i := range 2 * OffloadThreshold {
		fmt.Fprint(&members, " m", i)
	}
	cl.text("SADD from" + members.String())
	c := cl.nodes[0]
	slotOf := c.SlotOf
	c.OwnsSlotLocks = true
	for _, key := range []string{"from", "to"} {
		c.KS.TxnLock(slotOf([]byte(key)))
	}
	for _, line := range []string{"COPY from to", "SUNIONSTORE to from", "RENAME from to"} {
		reruns := 0
		c.SlotOf = func(key []byte) uint16 {
			if c.Prepared != nil {
				reruns++
			}
			return slotOf(key)
		}
		if reply := cl.text(line); reply[0] == '-' || reruns == 0 {
			t.Errorf("%s: %q; a result was prepared: %v", line, reply, reruns > 0)
		}
		if got, want := cl.text("SCARD to"), fmt.Sprintf(":%d\r\n", 2*OffloadThreshold); got != want {
			t.Errorf("%s: %q members", line, got)
		}
	}
}
