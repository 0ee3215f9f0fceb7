package boottest

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"time"
)

// logBuffer keeps the end of the log of all nodes.
type logBuffer struct {
	mu   sync.Mutex
	text []byte
}

const maxLogBytes = 128 << 10

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.text = append(b.text, p...); len(b.text) > 2*maxLogBytes {
		b.text = bytes.Clone(b.text[len(b.text)-maxLogBytes:])
	}
	return len(p), nil
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return string(b.text)
}

// Logf adds a line to the nodes' log, which is printed if the test fails.
func (c *Cluster) Logf(format string, args ...any) {
	fmt.Fprintf(&c.log, "time=%s %s\n", time.Now().Format(time.RFC3339Nano), fmt.Sprintf(format, args...))
}

// Logged reports whether the end of the nodes' log contains text.
func (c *Cluster) Logged(text string) bool { return strings.Contains(c.log.String(), text) }
