package command

import (
	"strings"
	"testing"
)

// XCLAIM and XREADGROUP calls that repeat a long entry too often must be rejected without changes.
func TestClaimsThatRepeat(t *testing.T) {
	const longReply = 4 << 20
	const many = 12
	cl := newCluster(1)
	cl.setLimits(func(l *Limits) { l.LongReply = longReply })
	long := strings.Repeat("x", 1<<20)
	cl.text("XADD s 1-1 f " + long)
	cl.text("XGROUP CREATE s g 0")
	cl.text("XREADGROUP GROUP g me STREAMS s >")
	cl.text("XADD s 2-1 f new")
	was := len(cl.sinks[0].effects)
	wantReply(t, cl, "XCLAIM s g you 0"+strings.Repeat(" 1-1", many), "-"+ErrTooManyRepeats)
	wantReply(t, cl, "XREADGROUP GROUP g me STREAMS s"+strings.Repeat(" s", many)+" >"+strings.Repeat(" 0", many), "-"+ErrTooManyRepeats)
	// Each repeat would scan the pending entries again, even if it finds none to claim.
	wantReply(t, cl, "XREADGROUP GROUP g me CLAIM 5000 STREAMS"+strings.Repeat(" s", many)+strings.Repeat(" >", many), "-"+ErrTooManyRepeats)
	if now := len(cl.sinks[0].effects); now != was {
		t.Errorf("%d effects of what was refused", now-was)
	}
	wantReply(t, cl, "XCLAIM s g you 0"+strings.Repeat(" 1-1", many)+" JUSTID", "*12"+strings.Repeat("|$3|1-1", many))
	if got := cl.text("XCLAIM s g me 0 1-1 1-1"); strings.Count(got, long) != 2 {
		t.Errorf("an entry that is claimed twice: the reply has %d bytes", len(got))
	}
	if got := cl.text("XREADGROUP GROUP g me STREAMS s s > 0"); strings.Count(got, long) != 1 {
		t.Errorf("what is new and what is not: the reply has %d bytes", len(got))
	}
}

// Across nodes, each stream of a read gets a copy of the options, so their product has a limit.
func TestReadOptionsPerStream(t *testing.T) {
	const many = 2000
	cl := newCluster(1)
	streams := func(n int, id string) string { return " STREAMS" + strings.Repeat(" s", n) + strings.Repeat(id, n) }
	counts, group := "XREAD"+strings.Repeat(" COUNT 1", many), "XREADGROUP GROUP g "+strings.Repeat("c", 100_000)
	cl.text("XGROUP CREATE s g 0 MKSTREAM")
	const tooLong = "-ERR the options are too long for this number of streams; read fewer streams at once"
	wantReply(t, cl, counts+streams(many, " 0"), tooLong)
	wantReply(t, cl, group+streams(many, " >"), tooLong)
	wantReply(t, cl, counts+streams(10, " 0"), "*-1")
	wantReply(t, cl, group+streams(10, " >"), "*-1")
	wantReply(t, cl, "XREADGROUP GROUP g c COUNT 1 NOACK"+streams(300_000, " >"), "*-1")
}
