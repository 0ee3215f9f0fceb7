package main

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestReport(t *testing.T) {
	const events = `{"Action":"output","Package":"a","Test":"TestGood","Output":"a log line\n"}
{"Action":"pass","Package":"a","Test":"TestGood","Elapsed":1}
{"Action":"output","Package":"a","Test":"TestTool/zsh","Output":"    a_test.go:1: this machine lacks zsh\n"}
{"Action":"skip","Package":"a","Test":"TestTool/zsh"}
{"Action":"pass","Package":"a","Test":"TestTool","Elapsed":3}
{"Action":"output","Package":"a","Test":"TestSoak","Output":"    a_test.go:2: only in another tier\n"}
{"Action":"skip","Package":"a","Test":"TestSoak"}
{"Action":"output","Package":"a","Output":"PASS\n"}
{"Action":"output","Package":"a","Output":"ok a\n"}
{"Action":"pass","Package":"a"}
{"Action":"output","Package":"b","Test":"TestBad","Output":"=== RUN TestBad\n"}
{"Action":"output","Package":"b","Test":"TestBad","Output":"got 1, want 2\n"}
{"Action":"fail","Package":"b","Test":"TestBad","Elapsed":2}
{"Action":"fail","Package":"b"}
{"Action":"output","Package":"c","Test":"TestHangs","Output":"panic: test timed out\n"}
{"Action":"output","Package":"c","Output":"FAIL c\n"}
{"Action":"fail","Package":"c"}
{"Action":"build-output","Output":"d.go:1: syntax error\n"}
no event
`
	const want = `ok a
got 1, want 2
panic: test timed out
FAIL c
d.go:1: syntax error
no event

Slowest tests:
    3.0 s  a TestTool
    2.0 s  b TestBad
    1.0 s  a TestGood
    0.0 s  a TestSoak

Wall time 5m0s, CPU time 9m0s (compiling 6s, linking 4s, running 8m50s)
Warning: over the budget of 4m0s, which is for two idle cores
FAILED: b TestBad
FAILED: c` + " " + `
  | TestHangs:
  | panic: test timed out
2 passed, 2 failed, 1 skipped
Skipped, because this machine lacks zsh:
  a: TestTool
`
	var out strings.Builder
	r := newReport(&out)
	r.read(strings.NewReader(events))
	const graph = `[{"Mode":"build","CmdUser":1000000000,"CmdSys":2000000000}, {"Mode":"build","CmdUser":3000000000},
		{"Mode":"link","CmdUser":4000000000}, {"Mode":"test run"}]`
	cpu := &cpuTime{total: 9 * time.Minute}
	if err := cpu.addBuild([]byte(graph)); err != nil {
		t.Fatal(err)
	}
	r.summarize(5*time.Minute, cpu, 4*time.Minute)
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Error(diff)
	}
}

func TestReportRepeatsMessagesWithoutLogs(t *testing.T) {
	var out strings.Builder
	r := newReport(&out)
	fail := func(name, output string) {
		for line := range strings.Lines(output + "--- FAIL: " + name + "\n") {
			r.handle(event{Action: "output", Package: "a", Test: name, Output: line})
		}
		r.handle(event{Action: "fail", Package: "a", Test: name})
	}
	fail("TestA/sub", "    a_test.go:1: got 1\n        want 2\na library's line\n")
	fail("TestA", "    a_test.go:2: lost\n    cluster.go:3: log of the node:\n"+strings.Repeat("        level=INFO\n", 20))
	fail("TestB", strings.Repeat("    b_test.go:1: "+strings.Repeat("x", 1000)+"\n", 100))
	r.summarize(0, &cpuTime{}, 0)
	half := strings.Repeat("  | b_test.go:1: "+strings.Repeat("x", maxLineRunes-len("b_test.go:1: "))+"\n", maxExcerptLines/2)
	for _, want := range []string{
		"level=INFO\n  | a_test.go:2: lost\n--- FAIL: TestA\n",
		"FAILED: a TestA\n  | TestA/sub:\n  | a_test.go:1: got 1\n  | want 2\n  | a_test.go:2: lost\nFAILED",
		"FAILED: a TestB\n" + half + "  | [lines left out]\n" + half + "0 passed",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the report lacks %q", want)
		}
	}
}

func TestReportShowsRaceBetweenTests(t *testing.T) {
	const race = `WARNING: DATA RACE
Write at 0x01 by goroutine 7:
  a.write()
      a/a.go:1 +0x1
  a.caller()
      a/a.go:2 +0x1

Previous read at 0x01 by main goroutine:
  a.read()
      a/a.go:3 +0x1

==================
`
	var out strings.Builder
	r := newReport(&out)
	r.handle(event{Action: "fail", Package: "a", Test: "TestOther"})
	for line := range strings.Lines(strings.Repeat("    a_test.go:1: a message\n", maxExcerptLines) + race) {
		r.handle(event{Action: "output", Package: "a", Test: "TestNext", Output: line})
	}
	r.handle(event{Action: "skip", Package: "a", Test: "TestNext"})
	r.handle(event{Action: "fail", Package: "a"})
	r.summarize(0, &cpuTime{}, 0)
	for _, want := range []string{race, "FAILED: a \n  | WARNING: DATA RACE\n", "  | a/a.go:1 +0x1\n", "  | a/a.go:3 +0x1\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the report lacks %q", want)
		}
	}
}
