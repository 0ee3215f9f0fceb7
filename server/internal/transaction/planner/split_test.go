package planner

import (
	"fmt"
	"strings"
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

func TestJSONMsetChecksWholeParts(t *testing.T) {
	const costly = " $[?($.*)] 2" // within the limit on work for one key, but not for two
	s := newNodes(t, 3)
	if s.primary(slotOf("a")) == s.primary(slotOf("foo")) {
		t.Fatal("the keys have one primary")
	}
	doc := " $ [" + strings.Repeat("1,", 850) + "1]"
	s.want("JSON.MSET a"+doc+" {a}2"+doc+" foo $ 1", "+OK|")
	s.want("JSON.MSET foo $ 2 a"+costly, "+OK|")
	reply := string(s.exec("SET other 1", "JSON.MSET foo $ 3 a"+costly+" {a}2"+costly))
	if s.undo || !strings.HasPrefix(reply, "*2\r\n+OK\r\n-ERR JSON path needs too much work") {
		t.Errorf("reply %q, rollback %v", reply, s.undo)
	}
	s.want("JSON.GET foo", "$1|2|")
}
