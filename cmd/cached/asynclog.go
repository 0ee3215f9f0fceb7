package main

import (
	"io"
	"sync"
	"time"
)

const (
	logPatience = 100 * time.Millisecond // how long Write waits; most writes take microseconds
	logBehind   = 1 << 20                // bytes; lines are dropped after the backlog reaches this
	logGather   = 10 * time.Millisecond  // delay between writes during a flood
	logCalm     = 50                     // more lines than this per logFloodWindow are a flood
	logCounted  = 500 * time.Millisecond
)

// asyncLog keeps a blocked log reader, such as a terminal paused with Ctrl-S, from stalling the node. When the backlog
// is full, it drops and counts lines.
//
// Normally a line is written before Write returns, so that it survives a crash. In a flood that would take most of an
// event loop's time, so Write returns immediately and lines are batched.
type patientLog struct {
	w      io.Writer
	notice func(lost int) []byte // formats the message about dropped lines
	wake   chan struct{}         // signals new lines; capacity 1
	end    chan struct{}         // closed by close

	mu      sync.Mutex    // guards what follows
	waiting []byte        // lines that the writer has not taken yet
	done    chan struct{} // closed when the lines in waiting are written
	behind  int           // bytes waiting or being written
	lost    int           // lines dropped since the last accepted one
	began   time.Time
	lately  int
	flood   bool // the current or previous window exceeded logFloodLines
}

func newPatientLog(w io.Writer, notice func(lost int) []byte) *patientLog {
	l := &patientLog{w: w, notice: notice, wake: make(chan struct{}, 1), end: make(chan struct{}), done: make(chan struct{})}
	go l.run()
	return l
}

// run is the writer goroutine.
func (l *patientLog) run() {
	var spare []byte
	for {
		select {
		case <-l.wake:
		case <-l.end:
		}
		select {
		case <-l.end: // end takes priority over wake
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
		// with a larger backlog, a delay could drop lines
		gather := l.flood && l.behind < logBehind/4 && len(lines) < logBehind/4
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

// Write waits up to logTimeout for the line to be written, unless there is a flood or a backlog. It never fails.
func (l *patientLog) Write(line []byte) (int, error) {
	if done := l.add(line); done != nil {
		awaitLog(done, logPatience)
	}
	return len(line), nil
}

// add queues line. It returns a channel if the caller should wait for the write.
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

// put queues text, preceded by a notice if lines were dropped. The caller must hold l.mu.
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

// flush waits up to timeout for all queued lines to be written.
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

// close flushes briefly and stops the writer.
func (l *patientLog) close() {
	l.flush(10 * logPatience)
	close(l.end)
}
