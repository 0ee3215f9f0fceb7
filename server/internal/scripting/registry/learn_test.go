package registry

import (
	"strings"
	"testing"
)

// TestLearnCompilesNothing checks that Learn is cheap: a loop calls it for every script in a forwarded transaction.
func TestLearnCompilesNothing(t *testing.T) {
	s := newNodes(t, "a", "b")
	a, b := s.list["a"], s.list["b"]
	for _, pad := range []string{"", strings.Repeat(" ", longSource)} {
		for body, good := range map[string]bool{"return 1": true, "no Lua": false} {
			text := []byte(pad + body)
			digest := []byte(digestOf(text))
			a.Learn(text)
			if _, known := a.Source(digest); good && !known || a.inline.Known(text) != nil {
				t.Errorf("%q of %d bytes: want it known at once, and not compiled", body, len(text))
			}
			for _, n := range []*Registry{a, b} {
				if exists, runs := n.Exist([][]byte{digest})[0], n.Script(digest) != nil; exists != good || runs != good {
					t.Errorf("%q of %d bytes at %s: exists %v, can run %v", body, len(text), n.opt.Self, exists, runs)
				}
			}
		}
	}
}
