package command

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringcache/ringcache/internal/test/testenv"
)

// Duplicate elements or GET patterns must not amplify SORT's reply or stored list. Data returned once may have any
// size.
func TestSortGetIsBounded(t *testing.T) {
	testenv.CheckOnly(t, "it takes a second or more")
	const longReply = 4 << 20
	const many = 12
	cl := newCluster(1)
	cl.setLimits(func(l *Limits) { l.LongReply = longReply })
	long := strings.Repeat("x", 1<<20)
	cl.text("RPUSH {s}one 1")
	cl.text("RPUSH {s}two 1 1")
	cl.text("RPUSH {s}equal" + strings.Repeat(" 1", many))
	for i := range many {
		cl.text(fmt.Sprintf("RPUSH {s}all %d", i))
		cl.text(fmt.Sprintf("SET {s}_%d %s", i, long))
		cl.text("RPUSH {s}long " + long)
	}
	var patterns strings.Builder
	for i := range 1000 {
		cl.text(fmt.Sprintf("RPUSH {s}short %d", i))
		fmt.Fprintf(&patterns, " GET {s}none%d_*", i)
	}
	const refused = -1
	for _, tc := range []struct {
		line  string
		finds int // how often the long string is in the reply
	}{
		{"SORT {s}equal BY no GET {s}_*", refused},
		{"SORT {s}one" + strings.Repeat(" GET {s}_*", many), refused},
		{"SORT {s}short BY no" + patterns.String(), refused},
		{"SORT {s}two BY no GET {s}_*", 2},
		{"SORT {s}all BY no GET {s}_*", many},
		{"SORT {s}long BY no GET #", many},
	} {
		got := cl.text(tc.line)
		if tc.finds == refused && got != "-"+ErrTooManyRepeats+"\r\n" || tc.finds != refused && strings.Count(got, long) != tc.finds {
			t.Errorf("%.60s: the reply has %d bytes: %.60q", tc.line, len(got), got)
		}
		cl.text("SET {s}out old")
		got = cl.text(tc.line + " STORE {s}out")
		if kept := cl.text("TYPE {s}out") == "+string\r\n"; kept != (tc.finds == refused) || kept && got != "-"+ErrTooManyRepeats+"\r\n" {
			t.Errorf("%.60s: to store it answers %.60q", tc.line, got)
		}
	}
}
