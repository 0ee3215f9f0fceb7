package command

import (
	"strconv"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Naming one long value many times must be rejected. Many distinct values, or a few repeats, must succeed.
func TestRepeatsAreBounded(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	const longReply = 8 << 20
	cl := newCluster(1)
	cl.setLimits(func(l *Limits) { l.LongReply = longReply })
	for _, size := range []int{1 << 10, 2 << 20} {
		long, times := strings.Repeat("x", size), 3*longReply/size
		cl.text("MSET k " + long + " other " + long)
		cl.text("DEL h s l")
		cl.text("RPUSH l " + long)
		cl.text("HSET h f " + long + " other " + long)
		cl.text("XADD s 1-1 f " + long)
		cl.text("XGROUP CREATE s g 0")
		cl.text("XREADGROUP GROUP g me STREAMS s >")
		for _, c := range []struct{ line, name, after string }{
			{"MGET other", " k", ""},
			{"HMGET h other", " f", ""},
			{"HGETEX h PERSIST FIELDS %d", " f", ""},
			{"SORT l BY no GET {l}_*", "", " GET #"},
			{"XREAD STREAMS", " s", " 0"},
			{"XREADGROUP GROUP g me STREAMS", " s", " 0"},
		} {
			line := func(n int) string {
				return strings.Replace(c.line, "%d", strconv.Itoa(n), 1) + strings.Repeat(c.name, n) + strings.Repeat(c.after, n)
			}
			wantReply(t, cl, line(times), "-"+ErrTooManyRepeats)
			if got := cl.text(line(2)); strings.Count(got, long) < 2 {
				t.Errorf("%s: the reply has %d bytes", line(2), len(got))
			}
		}
	}
	names, pairs := "", "MSET"
	for i := range 12 {
		names += " n" + strconv.Itoa(i)
		pairs += " n" + strconv.Itoa(i) + " " + strings.Repeat("x", 1<<20)
	}
	cl.text(pairs)
	if got := cl.text("MGET" + names); len(got) < 12<<20 {
		t.Errorf("many strings: the reply has %d bytes", len(got))
	}
}

// The limit also applies to an HGETEX with few fields, and a rejected call must change nothing.
func TestFewFieldsRepeat(t *testing.T) {
	const longReply = 4 << 20
	cl := newCluster(1)
	cl.setLimits(func(l *Limits) { l.LongReply = longReply })
	long := strings.Repeat("x", 1<<20)
	cl.text("HSET h f " + long)
	wantReply(t, cl, "HGETEX h EX 100 FIELDS 8"+strings.Repeat(" f", 8), "-"+ErrTooManyRepeats)
	wantReply(t, cl, "HTTL h FIELDS 1 f", "*1|:-1")
	if got := cl.text("HGETEX h EX 100 FIELDS 2 f f"); strings.Count(got, long) != 2 {
		t.Errorf("the reply has %d bytes", len(got))
	}
	wantReply(t, cl, "HGETEX none EX 100 FIELDS 2 f f", "*2|$-1|$-1")
}
