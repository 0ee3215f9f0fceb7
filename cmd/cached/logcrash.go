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
	// crashFile is the file in the data directory to which Go writes a panic or a fatal error. It is empty while the node runs.
	crashFile = "crash.txt"
	// lastCrashFile is where the next start puts that report.
	lastCrashFile = "last-crash.txt"
	crashPerm     = 0o600
	crashRead     = 16 << 10 // bytes of a report that are looked at
	crashFrames   = 8        // functions that the log names
)

// noteCrashes logs the crash of the process before this one, if it had one, and has a crash of this process noted for the next. A process
// that crashes can't tell other nodes any more. The caller has locked the directory.
func noteCrashes(log *slog.Logger, dir string) {
	path := filepath.Join(dir, crashFile)
	if report, at := readCrash(path); report != "" {
		last := filepath.Join(dir, lastCrashFile)
		_ = os.Rename(path, last) // the line has the most important part
		reason, where := summarizeCrash(report)
		log.Error("the process before this one has crashed", "at", at.Format(time.RFC3339), "reason", reason, "in", where, "report", last)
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

// readCrash returns the beginning of a report and its time, or nothing.
func readCrash(path string) (report string, at time.Time) {
	f, err := os.Open(path)
	if err != nil {
		return "", at
	}
	defer f.Close()
	text, _ := io.ReadAll(io.LimitReader(f, crashRead)) // a part is better than nothing
	if info, err := f.Stat(); err == nil {
		at = info.ModTime()
	}
	return string(text), at
}

// summarizeCrash finds the first line of a report, and the innermost functions of the goroutine that has crashed, without Go's own.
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
