package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Limits of the excerpt of a failed test.
const (
	maxExcerptLines = 9
	maxMessageLines = 4
	maxLineRunes    = 400
)

// excerptPrefix begins each line of an excerpt. .ci/check finds the lines by it.
const excerptPrefix = "  | "

var (
	// messageStart matches the first line of a message of t.Log or t.Error, of a crash, or of either access in a race.
	messageStart = regexp.MustCompile(`^(    \S+\.go:\d+: |panic: |fatal error: |Previous .* by .*:\n|` + raceMarker + `)`)
	// logStart matches the first line of a message that holds the log of a process.
	logStart = regexp.MustCompile(`^    \S+\.go:\d+: log of `)
)

// messages returns the first lines of each message in a test's output, without the logs of processes.
func messages(output []string) (lines []string) {
	left, indent := 0, "" // how many lines of the current message to keep, and how they begin
	// An event holds only a piece of a long line.
	for line := range strings.Lines(strings.Join(output, "")) {
		switch {
		case logStart.MatchString(line):
			left = 0
		case messageStart.MatchString(line):
			left, indent = maxMessageLines, ""
			if line[0] == ' ' {
				indent = "        "
			}
		case !strings.HasPrefix(line, indent):
			left = 0
		}
		if line = strings.TrimSpace(line); left > 0 && line != "" {
			lines = append(lines, fmt.Sprintf("%.*s", maxLineRunes, line))
			left--
		}
	}
	return lines
}

// excerpt formats the first and the last lines: the first error is often the cause, and the last one ended the test.
func excerpt(lines []string) string {
	if half := maxExcerptLines / 2; len(lines) > maxExcerptLines {
		lines = slices.Concat(lines[:half], []string{"[lines left out]"}, lines[len(lines)-half:])
	}
	var text strings.Builder
	for _, line := range lines {
		text.WriteString(excerptPrefix + line + "\n")
	}
	return text.String()
}
