package main

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
)

const (
	lastLines  = 5        // log lines quoted when a node exits
	maxLogLine = 64 << 10 // longer log lines are split
	maxHeldLog = 64 << 10 // bytes of log to delay until after the welcome
)

// lineLevel captures the level of a log line, as text or JSON.
var lineLevel = regexp.MustCompile(`^(?:time=\S+ level=|\{"time":"[^"]*","level":")([A-Z]+)`)

// prefixLog merges the output of several nodes, prefixing each line with its node's name.
type prefixLog struct {
	// quiet drops INFO lines. Raising the nodes' loglevel instead would also hide them from cachectl logs.
	quiet bool
	// stopping makes quiet drop warnings too: nodes that stop together warn about losing each other.
	stopping atomic.Bool

	mu      sync.Mutex // guards what follows; acquired after lineWriter.mu
	w       io.Writer
	holding bool // lines wait in held until release
	held    bytes.Buffer
}

func (l *prefixLog) line(prefix, text string) {
	if m := lineLevel.FindStringSubmatch(text); l.quiet && m != nil && (m[1] == "INFO" || m[1] == "WARN" && l.stopping.Load()) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	fmt.Fprintf(&l.held, "%s | %s\n", prefix, text)
	if !l.holding || l.held.Len() > maxHeldLog {
		l.flush()
	}
}

// release writes the held lines, and stops holding new ones.
func (l *prefixLog) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.flush()
}

// flush is release for a caller that holds l.mu.
func (l *prefixLog) flush() {
	_, _ = l.held.WriteTo(l.w) // a broken log must not stop the cluster
	l.held.Reset()
	l.holding = false
}

// lineWriter cuts a node's output into lines for the log, and keeps the last ones.
type lineWriter struct {
	prefix string
	log    *prefixLog

	mu   sync.Mutex // guards what follows
	part []byte     // incomplete last line
	last []string
}

// Write never fails, so that logging cannot stop a node.
func (w *lineWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.part = append(w.part, p...)
	for {
		end := bytes.IndexByte(w.part, '\n')
		next := end + 1
		if end < 0 {
			if len(w.part) < maxLogLine {
				return len(p), nil
			}
			end, next = maxLogLine, maxLogLine
		}
		w.emit(string(w.part[:end]))
		w.part = append(w.part[:0], w.part[next:]...)
	}
}

// emit logs and remembers a line. The caller must hold w.mu.
func (w *lineWriter) emit(line string) {
	w.log.line(w.prefix, line)
	if len(w.last) == lastLines {
		w.last = w.last[1:]
	}
	w.last = append(w.last, line)
}

// flush emits an unterminated last line.
func (w *lineWriter) flush() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.part) > 0 {
		w.emit(string(w.part))
		w.part = nil
	}
}

// tail returns the last lines, joined into one.
func (w *lineWriter) tail() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return strings.Join(w.last, " / ")
}
