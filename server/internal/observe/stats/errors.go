package stats

import (
	"bytes"
	"sort"
	"sync"
)

// As in Redis, the number of distinct error prefixes is bounded, because scripts and other nodes can produce arbitrary
// ones. The excess is counted under errorOverflow.
const (
	maxErrorKinds = 128
	maxErrorName  = 32 // bytes; longer first words are prose, not a code
	errorOverflow = "ERRORSTATS_OVERFLOW"
)

// ErrorStats counts error replies by their first word. The zero value is ready and safe for concurrent use. A single
// lock suffices, because formatting an error is already slow.
type ErrorStats struct {
	mu struct {
		sync.Mutex // leaf lock
		total      uint64
		counts     map[string]*uint64
	}
}

// Record counts reply if it is a RESP error ("-ERR text\r\n").
func (e *ErrorStats) Record(reply []byte) {
	if len(reply) == 0 || reply[0] != '-' {
		return
	}
	word := reply[1:]
	if i := bytes.IndexAny(word, " \r\n"); i >= 0 {
		word = word[:i]
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.total++
	n := e.mu.counts[string(word)]
	if n == nil {
		name := string(word)
		if len(e.mu.counts) >= maxErrorKinds || len(name) > maxErrorName || name == "" {
			name = errorOverflow
		}
		if e.mu.counts == nil {
			e.mu.counts = make(map[string]*uint64)
		}
		if n = e.mu.counts[name]; n == nil {
			n = new(uint64)
			e.mu.counts[name] = n
		}
	}
	*n++
}

// Counts returns the counts by prefix, in alphabetical order.
func (e *ErrorStats) Counts() []ErrorCount {
	e.mu.Lock()
	out := make([]ErrorCount, 0, len(e.mu.counts))
	for name, n := range e.mu.counts {
		out = append(out, ErrorCount{Prefix: name, Count: *n})
	}
	e.mu.Unlock()
	sort.Slice(out, func(i, j int) bool { return out[i].Prefix < out[j].Prefix })
	return out
}

// Total returns the number of error replies.
func (e *ErrorStats) Total() uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.mu.total
}

// Reset clears all counts.
func (e *ErrorStats) Reset() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.total, e.mu.counts = 0, nil
}
