package longscript

import (
	"bytes"
	"strconv"
	"testing"
	"time"
)

func TestUntaggedPrefix(t *testing.T) {
	for keys, want := range map[string]string{
		"bull:mail:wait bull:mail:active bull:mail:": "bull:mail",
		" bull:mail:wait  bull:mail:waiting":         "bull:mail",
		"bull:a:wait bull:b:wait":                    "bull",
		"{bull}:mail:wait {bull}:mail:active":        "",
		"bull:mail:wait other":                       "",
		"wait active":                                "",
		"":                                           "",
	} {
		if _, got := untaggedPrefix(bytes.Split([]byte(keys), []byte(" "))); got != want {
			t.Errorf("%q: %q, want %q", keys, got, want)
		}
	}
}

func TestCostListKeepsTheCostliestRecentScripts(t *testing.T) {
	var l costList
	now := time.Unix(1, 0)
	for i := range 10 * maxCostly {
		l.add(costEntry{script: "frequent", total: 3, last: now})
		l.add(costEntry{script: "frequent", total: 5, last: now})
		l.add(costEntry{script: strconv.Itoa(i), total: 4, last: now})
	}
	if e := l[0]; len(l) != maxCostly || e.runs != 20*maxCostly || e.total != 80*maxCostly || e.greatest != 5 {
		t.Errorf("%d entries, the first is %+v", len(l), e)
	}
	if l.add(costEntry{script: "frequent", total: 1, last: now.Add(costMemory + 1)}); len(l) != 1 || l[0].runs != 1 {
		t.Errorf("after a pause: %+v", l)
	}
}
