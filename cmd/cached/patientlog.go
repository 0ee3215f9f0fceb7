package main

import (
	"io"
	"sync"
	"time"
)

const (
	logPatience = 100 * time.Millisecond // for a line to be written; most take microseconds
	logBehind   = 1 << 20                // bytes that may wait to be written; the line that crosses this bound is the last
	logGather   = 10 * time.Millisecond  // for how long the lines of a flood are gathered for one write
	logCalm     = 50                     // lines within logCounted that are no flood yet
	logCounted  = 500 * time.Millisecond
)

// patientLog writes the log, and does not let the node wait for whoever reads it: a terminal that was stopped with Ctrl-S, or
// a pipe to a program that hangs, would hold up all clients. Lines that find no room are left out, and counted.
//
// Usually a line is written before Write returns, so that it is there if the process dies next. In a flood that would cost an event loop
// most of its time. Then nobody waits, and many lines are written at once.
type patientLog struct {
	w      io.Writer
	notice func(lost int) []byte // the line that says how many are left out
	wake   chan struct{}         // capacity 1: lines wait
	end    chan struct{}         // closed when nothing is to be written any more

	mu      sync.Mutex    // guards what follows
	waiting []byte        // lines that the writer has not taken yet
	done    chan struct{} // closed when those are written
	behind  int           // bytes of those, and of the lines that are being written
	lost    int           // lines left out since the last one that found room
	began   time.Time     // of the time in which lines are counted
	lately  int           // lines since then
	flood   bool          // there are too many in this time, or were in the one before
}

func newPatientLog(w io.Writer, notice func(lost int) []byte) *patientLog {
	l := &patientLog{w: w, notice: notice, wake: make(chan struct{}, 1), end: make(chan struct{}), done: make(chan struct{})}
	go l.run()
	return l
}

// run is the writer.
func (l *patientLog) run() {
	var spare []byte
	for {
		select {
		case <-l.wake:
		case <-l.end:
		}
		select {
		case <-l.end: // also if a line has come since
			return
		default:
		}
		l.mu.Lock()
		lines, done := l.waiting, l.done
		l.waiting, l.done = spare[:0], make(chan struct{})
		l.mu.Unlock()
		if len(lines) > 0 {
			_, _ = l.w.Write(lines) // a log that can't be written is no reason to stop
		}
		l.mu.Lock()
		l.behind -= len(lines)
		gather := l.flood && l.behind < logBehind/4 && len(lines) < logBehind/4 // with more, a pause could cost lines
		l.mu.Unlock()
		close(done)
		if spare = lines; cap(spare) > logBehind/4 {
			spare = nil
		}
		if gather {
			time.Sleep(logGather)
		}
	}
}

// Write returns when the line is written. It waits for logPatience at most, and not at all in a flood or while other lines wait. It never fails.
func (l *patientLog) Write(line []byte) (int, error) {
	if done := l.add(line); done != nil {
		awaitLog(done, logPatience)
	}
	return len(line), nil
}

// add hands a line to the writer. It returns what to wait for, if the caller is to wait.
func (l *patientLog) add(line []byte) (done <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.Sub(l.began) > logCounted {
		l.flood = l.lately > logCalm && now.Sub(l.began) < 2*logCounted
		l.began, l.lately = now, 0
	}
	l.lately++
	l.flood = l.flood || l.lately > logCalm
	if l.behind >= logBehind {
		l.lost++
		return nil
	}
	alone := l.behind == 0
	l.put(line)
	if alone && !l.flood {
		return l.done
	}
	return nil
}

// put appends text to what waits, behind the notice of lost lines if one is due. The lock is held.
func (l *patientLog) put(text []byte) {
	before := len(l.waiting)
	if l.lost > 0 {
		l.waiting, l.lost = append(l.waiting, l.notice(l.lost)...), 0
	}
	l.waiting = append(l.waiting, text...)
	l.behind += len(l.waiting) - before
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// flush waits until all lines so far are written, but not longer than patience.
func (l *patientLog) flush(patience time.Duration) {
	l.mu.Lock()
	l.put(nil)
	done := l.done
	l.mu.Unlock()
	awaitLog(done, patience)
}

func awaitLog(done <-chan struct{}, patience time.Duration) {
	select {
	case <-done:
	case <-time.After(patience):
	}
}

// close gives the last lines a moment. Nothing is written after it.
func (l *patientLog) close() {
	l.flush(10 * logPatience)
	close(l.end)
}
