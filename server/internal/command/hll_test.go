package command

import (
	"bytes"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
	"github.com/ringcache/ringcache/server/internal/datatype/hll"
	"github.com/ringcache/ringcache/server/resp"
)

// sparseOf is a sparse sketch with the given runs.
func sparseOf(runs string) string {
	return "HYLL\x01" + strings.Repeat("\x00", 10) + "\x80" + runs
}

// PFCOUNT replicates its cached bytes, PFADD replicates verbatim, and a size-triggered dense conversion by value.
func TestHLLEffects(t *testing.T) {
	cl := newCluster(1)
	withHLLSparse(cl, 24)
	sink := cl.sinks[0]
	for _, tc := range []struct {
		line string
		want []string // the effects' names
	}{
		{"PFADD k", []string{"PFADD"}},
		{"PFADD k", nil},
		{"PFADD k a", []string{"PFADD"}},
		{"PFADD k a", nil},
		{"PFCOUNT k", []string{"SETRANGE"}},
		{"PFCOUNT k", nil},
		{"PFCOUNT k none", nil},
		{"PFADD k b c d e f", []string{"SET"}},
		{"PFADD k a b c", nil},
		{"PFADD k g", []string{"PFADD"}},
		{"PFMERGE k", nil},
		{"PFCOUNT k", []string{"SETRANGE"}},
		{"PFMERGE k", []string{"SET"}},
		{"PFMERGE l", []string{"SET", "APPEND"}},
		{"PFMERGE l", nil},
		{"PFMERGE l k", []string{"SET"}},
		{"PFADD m a", []string{"PFADD"}},
		{"EXPIRE m 100", []string{"PEXPIREAT"}},
		{"PFDEBUG ENCODING m", nil},
		{"PFDEBUG GETREG m", []string{"PFDEBUG"}},
		{"PFDEBUG GETREG m", nil},
		{"PFADD n a", []string{"PFADD"}},
		{"PFDEBUG TODENSE n", []string{"PFDEBUG"}},
		{"PFDEBUG TODENSE n", nil},
		{"PFDEBUG NOSUCH n", nil},
		{"PFDEBUG DECODE none", nil},
	} {
		mark := len(sink.effects)
		cl.text(tc.line)
		var got []string
		for _, e := range sink.effects[mark:] {
			got = append(got, string(e.args[0]))
		}
		if fmt.Sprint(got) != fmt.Sprint(tc.want) {
			t.Errorf("%s has the effects %v, want %v", tc.line, got, tc.want)
		}
	}
	// The replica's own sparse limit, 3000 here, must not matter.
	if want, got := dump(cl.nodes[0].KS), replayed(t, sink.effects); fmt.Sprint(want) != fmt.Sprint(got) {
		t.Errorf("the replica holds\n%v\nwant\n%v", got, want)
	}
}

// Any HyperLogLog command converts an embstr sketch to raw, on replicas too.
func TestHLLEmbstr(t *testing.T) {
	for _, line := range []string{"PFADD k", "PFCOUNT k", "PFMERGE k", "PFDEBUG DECODE k", "PFDEBUG NOSUCH k", "PFADD k a"} {
		cl := newCluster(1)
		cl.do(args("SET", "k", sparseOf("\x7f\xff"))...)
		wantReply(t, cl, "OBJECT ENCODING k", "$6|embstr")
		cl.text(line)
		wantReply(t, cl, "OBJECT ENCODING k", "$3|raw")
		if want, got := dump(cl.nodes[0].KS), replayed(t, cl.sinks[0].effects); !maps.Equal(want, got) {
			t.Errorf("after %s the replica holds\n%v\nwant\n%v", line, got, want)
		}
	}
}

// hllLines calls every HyperLogLog command on key k.
var hllLines = []string{
	"PFCOUNT k", "PFCOUNT k l", "PFCOUNT k k", "PFMERGE new k", "PFMERGE k", "PFMERGE k l", "PFADD k", "PFADD k a b c d", "PFDEBUG ENCODING k",
	"PFDEBUG DECODE k", "PFDEBUG GETREG k", "PFDEBUG TODENSE k",
}

// hllOnString runs hllLines on value. No command may panic, or change the value if it fails.
func hllOnString(t *testing.T, value []byte) {
	t.Helper()
	cl := newCluster(1)
	for _, line := range hllLines {
		cl.text("FLUSHALL")
		cl.sinks[0].effects = nil
		cl.text("PFADD l x y z")
		cl.do(args("SET", "k", value)...)
		reply := cl.do(words(line)...)
		n, whole, err := resp.ReplyLen(reply)
		if err != nil || !whole || n != len(reply) {
			t.Fatalf("%s of %q: %.100q", line, value, reply)
		}
		now := bulk(t, cl.do(words("GET k")...))
		switch {
		case resp.IsError(reply) && !bytes.Equal(now, value):
			t.Fatalf("%s of %q fails and leaves %q", line, value, now)
		case !resp.IsError(reply) && !hll.Valid(value):
			t.Fatalf("%s takes %q", line, value)
		}
		if want, got := dump(cl.nodes[0].KS), replayed(t, cl.sinks[0].effects); fmt.Sprint(want) != fmt.Sprint(got) {
			t.Fatalf("after %s of %q the replica holds\n%v\nwant\n%v", line, value, got, want)
		}
	}
}

// corrupt lists sketches with a valid header and an invalid body.
var corrupt = []string{
	sparseOf(""), sparseOf("\x7f\xfe"), sparseOf("\x7f\xff\x00"), sparseOf("\x7f"), sparseOf("\x7f\xff\x7f"), sparseOf("\x7f\xff\xff"),
	sparseOf("\xff\x7f\xff"), sparseOf(strings.Repeat("\x00", 40_000)), sparseOf(strings.Repeat("\x7f\xff", 100)), sparseOf(strings.Repeat("\x83", 4097)),
	sparseOf(strings.Repeat("\x80", 16383) + "\x40"),
}

func TestHLLCorrupt(t *testing.T) {
	const (
		errNotHLL     = "WRONGTYPE Key is not a valid HyperLogLog string value."
		errCorruptHLL = "INVALIDOBJ Corrupted HLL object detected"
	)
	for _, value := range corrupt {
		hllOnString(t, []byte(value))
		cl := newCluster(2)
		cl.do(args("SET", "k", value)...)
		for _, line := range []string{"PFCOUNT k", "PFCOUNT k a b c d", "PFMERGE k"} {
			if got, valid := cl.text(line), value == corrupt[len(corrupt)-1]; !valid && got != "-"+errCorruptHLL+"\r\n" {
				t.Errorf("%s of %.100q: %q", line, value, got)
			}
		}
	}
	for _, value := range []string{"", "x", sparseOf("")[:15], "HYLL\x02" + sparseOf("\x7f\xff")[5:], "HYLL\x00" + strings.Repeat("\x00", hll.DenseLen-6), "123"} {
		hllOnString(t, []byte(value))
		cl := newCluster(1)
		cl.do(args("SET", "k", value)...)
		for _, line := range hllLines {
			wantReply(t, cl, line, "-"+errNotHLL)
		}
	}
}

func FuzzHLL(f *testing.F) {
	for _, value := range corrupt {
		f.Add([]byte(value))
	}
	f.Add([]byte(sparseOf("\x80\x80\x80\x80\x84\x84\x87\x87\x7f\xef")))
	f.Fuzz(func(t *testing.T, value []byte) {
		hllOnString(t, value)
		hllOnString(t, append([]byte(sparseOf("")), value...))
	})
}

func TestHLLDoesNotAllocate(t *testing.T) {
	testenv.CountsAllocations(t)
	c := hllCtx(t, 1000, 100_000)
	for _, key := range []string{"1000", "100000"} {
		n := 0
		lines := make([][][]byte, 0, 600)
		for i := range 300 {
			lines = append(lines, args("PFADD", key, "new"+strconv.Itoa(i)), args("PFCOUNT", key))
		}
		if got := testing.AllocsPerRun(len(lines)-1, func() {
			runLine(c, lines[n])
			n++
		}); got != 0 {
			t.Errorf("key %s: %v allocations a command", key, got)
		}
	}
}
