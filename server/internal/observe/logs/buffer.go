package logs

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	bufferBytes  = 1 << 20  // memory for a node's own log: about 5,000 lines
	warningBytes = 64 << 10 // memory for one process's replicated warnings: about 300 lines
)

// Buffer holds the recent log lines of this process. It is safe for concurrent use.
type Buffer struct {
	run     uint64        // random ID of this process, unique in the cluster
	warned  chan struct{} // signals a new warning; capacity 1
	service atomic.Pointer[Service]

	mu struct {
		sync.Mutex
		all      *lineStore
		warnings *lineStore // the lines to replicate to the backups
		end      position
		order    int64 // sort key of the last line
	}
}

// NewBuffer returns an empty Buffer.
func NewBuffer() *Buffer {
	b := &Buffer{run: rand.Uint64(), warned: make(chan struct{}, 1)}
	b.mu.all, b.mu.warnings = newLineStore(bufferBytes), newLineStore(warningBytes)
	return b
}

// add assigns l its position and stores it.
func (b *Buffer) add(l *line) {
	l.sanitize()
	b.mu.Lock()
	for i := range l.Level + 1 {
		b.mu.end[i]++
	}
	b.mu.order = max(l.Time, b.mu.order+1)
	l.Pos, l.Skew = b.mu.end, b.mu.order-l.Time
	b.mu.all.add(l)
	if l.Level >= levelWarn {
		b.mu.warnings.add(l)
	}
	b.mu.Unlock()
	if l.Level >= levelWarn {
		signal(b.warned)
	}
}

// after returns the unsorted lines numbered above number, of minLevel or higher, and the newest line's position.
func (b *Buffer) after(number uint64, minLevel level) ([]*line, position) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.all.after(number, minLevel), b.mu.end
}

// warningsAfter returns the warnings and errors numbered above number, in order.
func (b *Buffer) warningsAfter(number uint64) []*line {
	b.mu.Lock()
	lines := b.mu.warnings.after(number, levelWarn)
	b.mu.Unlock()
	sortByNumber(lines)
	return lines
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

type fatalKey struct{}

// FatalContext returns the context for a process's last log line. Logging with it waits briefly for replication.
func FatalContext() context.Context {
	return context.WithValue(context.Background(), fatalKey{}, true)
}

// IsFatal reports whether ctx comes from [FatalContext].
func IsFatal(ctx context.Context) bool { return ctx.Value(fatalKey{}) != nil }

// Handler is a slog.Handler that writes to a Buffer.
type Handler struct {
	buf      *Buffer
	minLevel slog.Leveler
	attrs    [][2]string
	prefix   string // key prefix: the open groups, each followed by a dot
}

// Handler returns a handler that writes lines of minLevel or higher to b.
func (b *Buffer) Handler(minLevel slog.Leveler) *Handler { return &Handler{buf: b, minLevel: minLevel} }

// Enabled implements slog.Handler.
func (h *Handler) Enabled(_ context.Context, l slog.Level) bool { return l >= h.minLevel.Level() }

// Handle implements slog.Handler.
func (h *Handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Time.IsZero() {
		r.Time = time.Now()
	}
	l := &line{Time: r.Time.UnixMicro(), Level: levelOf(r.Level), Message: r.Message}
	l.Attrs = append(make([][2]string, 0, len(h.attrs)+r.NumAttrs()), h.attrs...)
	r.Attrs(func(a slog.Attr) bool {
		l.Attrs = h.appendAttr(l.Attrs, a)
		return true
	})
	h.buf.add(l)
	if s := h.buf.service.Load(); s != nil && IsFatal(ctx) {
		s.flush()
	}
	return nil
}

// appendAttr appends a as text, flattening groups.
func (h *Handler) appendAttr(to [][2]string, a slog.Attr) [][2]string {
	if a.Value = a.Value.Resolve(); a.Value.Kind() == slog.KindGroup {
		inner := h.within(a.Key)
		for _, member := range a.Value.Group() {
			to = inner.appendAttr(to, member)
		}
		return to
	}
	if a.Key == "" {
		return to
	}
	return append(to, [2]string{h.prefix + a.Key, a.Value.String()})
}

// WithAttrs implements slog.Handler.
func (h *Handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	with := *h
	with.attrs = slices.Clip(h.attrs)
	for _, a := range attrs {
		with.attrs = h.appendAttr(with.attrs, a)
	}
	return &with
}

// WithGroup implements slog.Handler.
func (h *Handler) WithGroup(name string) slog.Handler { return h.within(name) }

func (h *Handler) within(group string) *Handler {
	if group == "" {
		return h
	}
	with := *h
	with.prefix += group + "."
	return &with
}
