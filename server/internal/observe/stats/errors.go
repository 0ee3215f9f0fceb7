package stats

import (
	"bytes"
	"sort"
	"sync"
)

// maxErrorKinds bounds the distinct error prefixes that are counted, as Redis does: scripts and replies of other nodes could
// make up any number of them. The rest is counted together under errorOverflow.
const (
	maxErrorKinds = 128
	maxErrorName  = 32 // bytes; longer first words are prose, not a code
	errorOverflow = "ERRORSTATS_OVERFLOW"
)

// ErrorStats counts error replies by their first word. The zero value is ready; any goroutine may use it. One lock is enough:
// an error reply costs its formatting anyway.
type ErrorStats struct {
	mu struct {
		sync.Mutex // guards what follows; takes no other lock
		total      uint64
		counts     map[string]*uint64
	}
}

// Note counts reply, a RESP error ("-ERR text\r\n"). It ignores anything else.
func (e *ErrorStats) Note(reply []byte) {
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

// Reset forgets everything.
func (e *ErrorStats) Reset() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.mu.total, e.mu.counts = 0, nil
}
