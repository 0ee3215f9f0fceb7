package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

const (
	modulePrefix = "github.com/ringcache/ringcache/"
	// lacksMarker begins the message of testenv.Missing.
	lacksMarker = ": this machine lacks "
	// raceMarker is the first line of the race detector's report.
	raceMarker = "WARNING: DATA RACE"
	// slowestShown is the number of tests in the list of the slowest.
	slowestShown = 10
	// maxOutputLines bounds the output that is kept of one test. The first half and the latest lines are kept.
	maxOutputLines = 20_000
)

// event is a line of `go test -json`; see `go doc test2json`.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

// test names a test, or with an empty name a package.
type test struct{ pkg, name string }

func (t test) String() string { return strings.TrimPrefix(t.pkg, modulePrefix) + " " + t.name }

// report collects the events of one run.
type report struct {
	out     io.Writer
	output  map[test][]string // buffered output lines of running tests and packages
	seconds map[test]float64  // run time of each finished top-level test
	lacking map[string][]test // skipped tests, by what they need
	failed  []test
	reasons map[test][]string // messages of failed top-level tests with their subtests, and of failed packages

	passed, skipped int // counts of top-level tests
}

func newReport(out io.Writer) *report {
	return &report{
		out: out, output: map[test][]string{}, seconds: map[test]float64{}, lacking: map[string][]test{},
		reasons: map[test][]string{},
	}
}

// read handles events until the end of the stream. A line that is no event is printed as it is.
func (r *report) read(events io.Reader) {
	for lines := bufio.NewReader(events); ; {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) != nil {
			e = event{Action: "build-output", Output: string(line)}
		}
		if r.handle(e); err != nil {
			return
		}
	}
}

func (r *report) handle(e event) {
	t := test{e.Package, e.Test}
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
	case "output":
		r.keep(t, e.Output)
	case "pass", "fail", "skip":
		if t.name == "" {
			r.endPackage(t, e.Action)
		} else {
			r.endTest(t, e)
		}
		delete(r.output, t)
	}
}

// keep adds lines to the output of a test or a package.
func (r *report) keep(t test, lines ...string) {
	for _, line := range lines {
		if len(r.output[t]) == maxOutputLines {
			r.output[t] = slices.Replace(r.output[t], maxOutputLines/2, maxOutputLines*3/4, "[lines left out]\n")
		}
		r.output[t] = append(r.output[t], line)
	}
}

func (r *report) endTest(t test, e event) {
	if e.Action == "fail" {
		top, _, _ := strings.Cut(t.name, "/")
		r.print(t, test{t.pkg, top})
	} else if race := slices.Index(r.output[t], raceMarker+"\n"); race >= 0 {
		// A race that is found between two tests fails only their package, but one of them may get the report.
		r.keep(test{pkg: t.pkg}, r.output[t][race:]...)
	}
	for _, line := range r.output[t] {
		if _, what, ok := strings.Cut(strings.TrimSpace(line), lacksMarker); ok && e.Action == "skip" {
			r.lacking[what] = append(r.lacking[what], t)
		}
	}
	if strings.Contains(t.name, "/") {
		return
	}
	r.seconds[t] = e.Elapsed
	switch e.Action {
	case "pass":
		r.passed++
	case "skip":
		r.skipped++
	default:
		r.failed = append(r.failed, t)
	}
}

// endPackage prints the result line of a package. After a panic or a timeout, tests of it have not ended, and their
// output has the stack traces.
func (r *report) endPackage(pkg test, action string) {
	switch lines := r.output[pkg]; {
	case action == "pass" && len(lines) > 0:
		fmt.Fprint(r.out, lines[len(lines)-1])
	case action == "fail":
		for _, t := range sortedTests(r.output) {
			if t.pkg == pkg.pkg && t != pkg {
				r.print(t, pkg)
			}
		}
		r.print(pkg, pkg)
		testFailed := slices.ContainsFunc(r.failed, func(t test) bool { return t.pkg == pkg.pkg })
		if !testFailed || slices.Contains(r.reasons[pkg], raceMarker) {
			r.failed = append(r.failed, pkg)
		}
	}
}

// print prints the output of a test without the lines that only mark its progress, and keeps its messages for the
// summary, under parent. A long output repeats them before the verdict, where a reader looks first.
func (r *report) print(t, parent test) {
	own := messages(r.output[t])
	if t != parent && len(own) > 0 {
		r.reasons[parent] = append(r.reasons[parent], t.name+":")
	}
	r.reasons[parent] = append(r.reasons[parent], own...)
	for i, line := range r.output[t] {
		if i > maxExcerptLines && strings.HasPrefix(line, "--- FAIL") {
			fmt.Fprint(r.out, excerpt(own))
		}
		if !strings.HasPrefix(line, "=== ") {
			fmt.Fprint(r.out, line)
		}
	}
}

func sortedTests[V any](m map[test]V) []test {
	return slices.SortedFunc(maps.Keys(m), func(a, b test) int { return cmp.Compare(a.String(), b.String()) })
}

// summarize prints the end of the report. wall and cpu are the times of the whole run, compiling included.
func (r *report) summarize(wall time.Duration, cpu *cpuTime, budget time.Duration) {
	slowest := sortedTests(r.seconds)
	slices.SortStableFunc(slowest, func(a, b test) int { return cmp.Compare(r.seconds[b], r.seconds[a]) })
	fmt.Fprintln(r.out, "\nSlowest tests:")
	for _, t := range slowest[:min(len(slowest), slowestShown)] {
		fmt.Fprintf(r.out, "%7.1f s  %s\n", r.seconds[t], t)
	}
	fmt.Fprintf(r.out, "\nWall time %v, CPU time %v\n", wall.Round(time.Second), cpu)
	if budget > 0 && wall > budget {
		fmt.Fprintf(r.out, "Warning: over the budget of %v, which is for two idle cores\n", budget)
	}
	for _, t := range r.failed {
		fmt.Fprintf(r.out, "FAILED: %s\n%s", t, excerpt(r.reasons[t]))
	}
	fmt.Fprintf(r.out, "%d passed, %d failed, %d skipped\n", r.passed, len(r.failed), r.skipped)
	if len(r.lacking) == 0 {
		fmt.Fprintln(r.out, "No test was skipped for want of a tool.")
	}
	for _, what := range slices.Sorted(maps.Keys(r.lacking)) {
		fmt.Fprintf(r.out, "Skipped, because this machine lacks %s:\n", what)
		names := map[string][]string{}
		for _, t := range r.lacking[what] {
			top, _, _ := strings.Cut(t.name, "/")
			names[t.pkg] = append(names[t.pkg], top)
		}
		for _, pkg := range slices.Sorted(maps.Keys(names)) {
			slices.Sort(names[pkg])
			fmt.Fprintf(r.out, "  %s: %s\n", strings.TrimPrefix(pkg, modulePrefix), strings.Join(slices.Compact(names[pkg]), " "))
		}
	}
}
