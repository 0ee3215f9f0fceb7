package command

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Incremental random replies must have the requested count, and distinct elements for a positive count.
func TestIncrementalRandomReplies(t *testing.T) {
	testenv.SkipUnderRace(t, "one goroutine replies one at a time")
	const n = OffloadThreshold + 700
	cl := newCluster(1)
	var members, scored strings.Builder
	for i := range n {
		fmt.Fprint(&members, " m", i)
		fmt.Fprint(&scored, " ", i, " m", i)
	}
	cl.text("SADD {s}s" + members.String())
	cl.text("ZADD {s}z" + scored.String())
	cl.text("HSET {s}h" + scored.String()) // the fields are the numbers
	c := cl.nodes[0]
	c.StampOf = func(uint16) Stamp { return Stamp{1, 1} }
	begin := func(args [][]byte, proto int) (*Job, *Ctx) {
		t.Helper()
		c.Args, c.Out.B, c.Out.Proto, c.Slot = args, nil, proto, testSlot([]byte("{s}"))
		c.ReserveOffload = admitJob
		c.Execute(testTable.Lookup(c.Args))
		job := c.TakeJob()
		if job == nil || !job.IsIncremental() || len(c.Out.B) > 0 {
			t.Fatalf("%s: no steps, %.60q", args, c.Out.B)
		}
		other := &Ctx{Env: Env{KS: c.KS, Table: c.Table, SlotOf: c.SlotOf, StampOf: c.StampOf}, Call: Call{Row: c.Row, Now: c.Now, Slot: c.Slot}}
		other.Out.Proto = proto
		return job, other
	}
	runs := 0
	for _, verb := range []string{"SRANDMEMBER {s}s", "ZRANDMEMBER {s}z", "ZRANDMEMBER {s}z WITHSCORES", "HRANDFIELD {s}h", "HRANDFIELD {s}h WITHVALUES"} {
		for _, count := range []int{OffloadThreshold, -OffloadThreshold} {
			runs++
			proto := 2 + runs/2%2 // covers pairs in RESP2 and RESP3
			args := words(verb)
			args = append(args[:2:2], append([][]byte{[]byte(strconv.Itoa(count))}, args[2:]...)...)
			job, other := begin(args, proto)
			steps := 1
			for done, ok := job.Step(other); !done; done, ok = job.Step(other) {
				if !ok {
					t.Fatalf("%s: Step failed although the key is unchanged", args)
				}
				steps++
			}
			if steps < OffloadThreshold/StepElements {
				t.Errorf("%s: %d steps", args, steps)
			}
			checkRandom(t, string(other.Out.B), args, count, proto)
		}
	}
	c.Args = words(fmt.Sprint("SRANDMEMBER {s}s ", OffloadThreshold-1))
	if c.Execute(testTable.Lookup(c.Args)); c.HasJob() {
		t.Error("few members are replied in steps")
	}
	// One huge member makes the reply outgrow its estimate if it is drawn often enough, which may take several
	// attempts.
	cl.text("SADD {s}s " + strings.Repeat("long", 1<<18))
	for attempts, long := 0, false; !long; attempts++ {
		if attempts == 500 {
			t.Fatal("steps go on, however long the reply gets")
		}
		job, other := begin(words(fmt.Sprint("SRANDMEMBER {s}s -", OffloadThreshold)), 2)
		for done := false; !done && !long; {
			done, long = job.Step(other)
			long = !long
		}
	}
}

// checkRandom validates a reply of count random elements, each of which contains a number.
func checkRandom(t *testing.T, reply string, args [][]byte, count, proto int) {
	t.Helper()
	elements, met := max(count, -count), map[string]bool{}
	pairs, hash := len(args) == 4, string(args[1]) == "{s}h"
	lines := strings.Split(strings.TrimSuffix(reply, "\r\n"), "\r\n")
	header := elements
	if pairs && proto == 2 {
		header *= 2
	}
	if lines[0] != fmt.Sprint("*", header) {
		t.Errorf("%s, protocol %d: begins with %s", args, proto, lines[0])
	}
	got := 0
	for lines = lines[1:]; len(lines) > 0; got++ {
		if pairs && proto == 3 {
			if lines[0] != "*2" {
				t.Fatalf("%s: %q in place of a pair", args, lines[0])
			}
			lines = lines[1:]
		}
		number := strings.TrimPrefix(lines[1], "m")
		met[number] = true
		lines = lines[2:]
		if !pairs {
			continue
		}
		want := []string{fmt.Sprint("$", len(number)), number}
		switch {
		case hash:
			want = []string{fmt.Sprint("$", len(number)+1), "m" + number}
		case proto == 3:
			want = []string{"," + number}
		}
		if has := lines[:len(want)]; strings.Join(has, " ") != strings.Join(want, " ") {
			t.Fatalf("%s, protocol %d: %s has %q, not %q", args, proto, number, has, want)
		}
		lines = lines[len(want):]
	}
	if got != elements || (len(met) == elements) != (count > 0) {
		t.Errorf("%s: %d elements, of which %d are different", args, got, len(met))
	}
}

// An oversized random reply must be rejected before memory is reserved for it.
func TestTooManyRandomElements(t *testing.T) {
	cl := newCluster(1)
	const n, size = 300, 16 << 10
	for i := range n {
		cl.text(fmt.Sprint("SADD {s}s ", strings.Repeat("x", size), i))
	}
	c := cl.nodes[0]
	c.StampOf = func(uint16) Stamp { return Stamp{1, 1} }
	c.ReserveOffload = func(bytes int64) Admission {
		t.Errorf("a reply of %d MB is begun", bytes>>20)
		return AdmitInline
	}
	c.Args, c.Out.B, c.Out.Proto, c.Slot = words("SRANDMEMBER {s}s -1000000"), nil, 2, testSlot([]byte("{s}"))
	if c.Execute(testTable.Lookup(c.Args)); string(c.Out.B) != "-"+ErrCountRepeats+"\r\n" {
		t.Errorf("reply %.60q", c.Out.B)
	}
}
