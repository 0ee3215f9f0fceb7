package planner

import (
	"fmt"
	"testing"
)

func TestMsetexHasOneDeadline(t *testing.T) {
	const keys = 20
	s := newNodes(t, 3)
	s.skew = 5000
	line := fmt.Sprint("MSETEX ", keys)
	for i := range keys {
		line += fmt.Sprint(" k", i, " v")
	}
	s.want(line+" XX EX 100", ":0|")
	s.reset()
	s.want(line+" EX 100", ":1|")
	if s.rounds != 1 || s.steps != 3 {
		t.Errorf("%d steps in %d rounds, want 3 in 1", s.steps, s.rounds)
	}
	s.want(line+" NX", ":0|")
	s.want(line+" XX KEEPTTL", ":1|")
	for i := range keys {
		s.want(fmt.Sprint("PEXPIRETIME k", i), fmt.Sprint(":", s.now+100_000, "|"))
	}
}
