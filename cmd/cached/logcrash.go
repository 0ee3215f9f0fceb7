package main

import (
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"
)

const (
	// crashFile, in the data directory, receives Go's crash output. It is empty while the node runs.
	crashFile = "crash.txt"
	// lastCrashFile is the name that the next start gives to a non-empty crashFile.
	lastCrashFile = "last-crash.txt"
	crashPerm     = 0o600
	crashRead     = 16 << 10 // bytes of a report to parse
	crashFrames   = 8        // stack frames to log
)

// setUpCrashReports logs the previous process's crash, which that process could not report to other nodes, and directs
// this process's crash output to crashFile. The caller must have locked dir.
func setUpCrashReports(log *slog.Logger, dir string) {
	path := filepath.Join(dir, crashFile)
	if report, at := readCrash(path); report != "" {
		last := filepath.Join(dir, lastCrashFile)
		_ = os.Rename(path, last) // best effort: the log line has the essentials
		reason, where := summarizeCrash(report)
		log.Error("the previous process crashed", "at", at.Format(time.RFC3339), "reason", reason, "in", where, "report", last)
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, crashPerm)
	if err == nil {
		err = debug.SetCrashOutput(f, debug.CrashOptions{})
		f.Close()
	}
	if err != nil {
		log.Debug("a crash will be reported on standard error only", "err", err)
	}
}

// readCrash returns the start of the report at path and its time, or "" if there is none.
func readCrash(path string) (report string, at time.Time) {
	f, err := os.Open(path)
	if err != nil {
		return "", at
	}
	defer f.Close()
	text, _ := io.ReadAll(io.LimitReader(f, crashRead)) // on a read error, use the partial report
	if info, err := f.Stat(); err == nil {
		at = info.ModTime()
	}
	return string(text), at
}

// summarizeCrash returns a report's first line, and the innermost non-runtime frames of the crashed goroutine.
func summarizeCrash(report string) (reason, where string) {
	reason, rest, _ := strings.Cut(strings.TrimSpace(report), "\n")
	_, stack, _ := strings.Cut("\n"+rest, "\ngoroutine ")
	stack, _, _ = strings.Cut(stack, "\n\n")
	var frames []string
	for line := range strings.Lines(stack) {
		args := strings.LastIndexByte(line, '(')
		if args < 0 || !strings.HasSuffix(strings.TrimSpace(line), ")") || line[0] == '\t' || len(frames) == crashFrames {
			continue
		}
		if name := line[strings.LastIndexByte(line[:args], '/')+1 : args]; name != "panic" && !strings.HasPrefix(name, "runtime.") {
			frames = append(frames, name)
		}
	}
	return reason, strings.Join(frames, " < ")
}
