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
