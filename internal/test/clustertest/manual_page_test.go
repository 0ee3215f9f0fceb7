package clustertest

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A manualStep is a command of a page with the output that the page shows, or a URL that the reader is to open.
type manualStep struct {
	line            int
	command, output string
	url             string
}

var (
	localLink = regexp.MustCompile(`<(http://127\.0\.0\.1:[^>]+)>`)
	codeStart = regexp.MustCompile("```|~~~|<pre|^(    |\t)")
)

// parseManual returns the steps of a page. It accepts no code block but ```console, so no command goes untested.
func parseManual(page string) (steps []manualStep, err error) {
	inBlock, before := false, 0 // before counts the steps that precede the block
	for i, line := range strings.Split(page, "\n") {
		switch {
		case !inBlock && line == "```console":
			inBlock, before = true, len(steps)
		case !inBlock && codeStart.MatchString(line):
			return nil, fmt.Errorf("line %d: this block would not be run: use an unindented ```console block", i+1)
		case !inBlock:
			for _, m := range localLink.FindAllStringSubmatch(line, -1) {
				steps = append(steps, manualStep{line: i + 1, url: m[1]})
			}
		case strings.HasPrefix(line, "$ "):
			steps = append(steps, manualStep{line: i + 1, command: line[2:]})
		case len(steps) == before:
			return nil, fmt.Errorf(`line %d: a block must begin with "$ " and a command`, i+1)
		case line == "```":
			inBlock = false
		default:
			steps[len(steps)-1].output += line + "\n"
		}
	}
	if inBlock || len(steps) == 0 {
		return nil, errors.New("the page has an unclosed block, or no commands")
	}
	return steps, nil
}

var (
	// varyingText matches the text, outside tables, whose numbers differ between runs.
	varyingText = regexp.MustCompile(`^(epoch|leader|rebalance) \d.*|down for [^;]+`)
	measurement = regexp.MustCompile(`(\d[\d.]*( ?(min|ms|m|s)\b|[KM]?B)?)+`)
	nonzero     = regexp.MustCompile(`[1-9]\d*`)

	// varyingColumns says what differs in a table's column. Placement depends on random node IDs, and load is sampled.
	varyingColumns = map[string]*regexp.Regexp{
		"PRIMARY": nonzero, "REPLICA": nonzero,
		"KEYS": measurement, "MEMORY": measurement, "OPS/S": measurement,
	}
)

// maskOutput replaces the numbers that differ between runs with N, and drops the padding that depends on them.
func maskOutput(output string) (lines []string) {
	var header []string
	for line := range strings.Lines(output) {
		cells := strings.Fields(line)
		switch {
		case strings.HasPrefix(line, "NODE "):
			header = cells
		case len(cells) != len(header):
			header = nil
		}
		for i, name := range header {
			if varying := varyingColumns[name]; varying != nil {
				cells[i] = varying.ReplaceAllString(cells[i], "N")
			}
		}
		lines = append(lines, varyingText.ReplaceAllStringFunc(strings.Join(cells, " "), func(s string) string {
			return measurement.ReplaceAllString(s, "N")
		}))
	}
	return lines
}

// showsOutput reports whether a page's output matches a command's. A line "..." stands for any number of lines.
func showsOutput(page, actual string) bool {
	want, got := maskOutput(page), maskOutput(actual)
	gap := slices.Index(want, "...")
	if gap < 0 {
		return slices.Equal(want, got)
	}
	head, tail := want[:gap], want[gap+1:]
	return len(got) >= len(head)+len(tail) && slices.Equal(head, got[:gap]) && slices.Equal(tail, got[len(got)-len(tail):])
}

func TestManualMasksOnlyWhatVaries(t *testing.T) {
	const actual = `degraded: 127.0.0.1:7002 has been down for 9 s; data is safe
epoch   26
leader  127.0.0.1:7000
nodes   2 of 3 up
NODE            STATE  PRIMARY  KEYS  MEMORY
127.0.0.1:7001  up     8192     4978  654.9KB
127.0.0.1:7002  down   0        -     -
rebalance 37 done: 10 of 10 slots, 1.262s
(integer) 50000
`
	for want, edits := range map[bool][][2]string{
		true: {
			{"9 s", "12 s"},
			{"26", "112"},
			{":7000", ":7001"},
			{"8192", "8190"},
			{"654.9KB", "0B"},
			{"1.262s", "511ms"},
			{"nodes   2 of 3 up", "..."},
		},
		false: {
			{"degraded", "healthy"},
			{":7002", ":7003"},
			{":7001", ":7003"},
			{"safe", "lost"},
			{"2 of 3", "3 of 3"},
			{"STATE", "ROLE"},
			{"8192", "0"},
			{"-", "0"},
			{"KB", "kb"},
			{"done", "running"},
			{"50000", "49999"},
			{"epoch   26\n", ""},
			{"50000\n", "50000\nOK\n"},
			{"50000\n", "50000\n...\n(integer) 50000\n"},
		},
	} {
		for _, edit := range edits {
			if got := showsOutput(strings.Replace(actual, edit[0], edit[1], 1), actual); got != want {
				t.Errorf("page with %q for %q: match is %v, want %v", edit[1], edit[0], got, want)
			}
		}
	}
}
