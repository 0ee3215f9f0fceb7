package main

import (
	"io"
	"sync"
	"time"
)

const (
	logTimeout     = 100 * time.Millisecond // longest that Write waits for its line to be written
	logMaxBacklog  = 1 << 20                // bytes; lines are dropped after the backlog reaches this
	logBatchDelay  = 10 * time.Millisecond  // delay between writes during a flood
	logFloodLines  = 50                     // more lines than this per logFloodWindow are a flood
	logFloodWindow = 500 * time.Millisecond
)

// asyncLog keeps a blocked log reader, such as a terminal paused with Ctrl-S, from stalling the node. When the backlog
// is full, it drops and counts lines.
//
// Normally a line is written before Write returns, so that it survives a crash. In a flood that would take most of an
// event loop's time, so Write returns immediately and lines are batched.
type asyncLog struct {
	w      io.Writer
	notice func(lost int) []byte // formats the message about dropped lines
	wake   chan struct{}         // signals new lines; capacity 1
	end    chan struct{}         // closed to stop the writer goroutine

	mu          sync.Mutex    // guards what follows
	waiting     []byte        // lines that the writer has not taken yet
	done        chan struct{} // closed when the lines in waiting are written
	backlog     int           // bytes waiting or being written
	lost        int           // lines dropped since the last accepted one
	windowStart time.Time
	windowLines int
	flood       bool // the current or previous window exceeded logFloodLines
}

func newAsyncLog(w io.Writer, notice func(lost int) []byte) *asyncLog {
	l := &asyncLog{w: w, notice: notice, wake: make(chan struct{}, 1), end: make(chan struct{}), done: make(chan struct{})}
	go l.run()
	return l
}

// run is the writer goroutine.
func (l *asyncLog) run() {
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
		l.backlog -= len(lines)
		// During a flood, sleep to batch lines, unless the backlog is so large that it could overflow.
		gather := l.flood && l.backlog < logMaxBacklog/4 && len(lines) < logMaxBacklog/4
		l.mu.Unlock()
		close(done)
		if spare = lines; cap(spare) > logMaxBacklog/4 {
			spare = nil
		}
		if gather {
			time.Sleep(logBatchDelay)
		}
	}
}

// Write waits up to logTimeout for the line to be written, unless there is a flood or a backlog. It never fails.
func (l *asyncLog) Write(line []byte) (int, error) {
	if done := l.add(line); done != nil {
		awaitLog(done, logTimeout)
	}
	return len(line), nil
}

// add queues line. It returns a channel if the caller should wait for the write.
func (l *asyncLog) add(line []byte) (done <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.Sub(l.windowStart) > logFloodWindow {
		l.flood = l.windowLines > logFloodLines && now.Sub(l.windowStart) < 2*logFloodWindow
		l.windowStart, l.windowLines = now, 0
	}
	l.windowLines++
	l.flood = l.flood || l.windowLines > logFloodLines
	if l.backlog >= logMaxBacklog {
		l.lost++
		return nil
	}
	alone := l.backlog == 0
	l.put(line)
	if alone && !l.flood {
		return l.done
	}
	return nil
}

// put queues text, preceded by a notice if lines were dropped. The caller must hold l.mu.
func (l *asyncLog) put(text []byte) {
	before := len(l.waiting)
	if l.lost > 0 {
		l.waiting, l.lost = append(l.waiting, l.notice(l.lost)...), 0
	}
	l.waiting = append(l.waiting, text...)
	l.backlog += len(l.waiting) - before
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// flush waits up to timeout for all queued lines to be written.
func (l *asyncLog) flush(timeout time.Duration) {
	l.mu.Lock()
	l.put(nil)
	done := l.done
	l.mu.Unlock()
	awaitLog(done, timeout)
}

func awaitLog(done <-chan struct{}, timeout time.Duration) {
	select {
	case <-done:
	case <-time.After(timeout):
	}
}

// close flushes briefly and stops the writer.
func (l *asyncLog) close() {
	l.flush(10 * logTimeout)
	close(l.end)
}
