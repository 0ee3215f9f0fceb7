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
	bookBytes    = 1 << 20  // of its own lines a node keeps: about 5,000
	warningBytes = 64 << 10 // of the warnings of one run a keeper keeps: about 300
)

// Book has the newest lines of this process. Any goroutine may use it.
type Book struct {
	run    uint64        // names the process in the whole cluster
	warned chan struct{} // capacity 1: there is a new warning
	shared atomic.Pointer[Shared]

	mu struct {
		sync.Mutex
		all      *shelf
		warnings *shelf // what the keepers should have
		end      place
		order    int64 // of the last line
	}
}

// NewBook makes an empty book.
func NewBook() *Book {
	b := &Book{run: rand.Uint64(), warned: make(chan struct{}, 1)}
	b.mu.all, b.mu.warnings = newShelf(bookBytes), newShelf(warningBytes)
	return b
}

// add numbers a line and keeps it.
func (b *Book) add(l *line) {
	l.clean()
	b.mu.Lock()
	for i := range l.Level + 1 {
		b.mu.end[i]++
	}
	b.mu.order = max(l.Time, b.mu.order+1)
	l.Place, l.Late = b.mu.end, b.mu.order-l.Time
	b.mu.all.add(l)
	if l.Level >= levelWarn {
		b.mu.warnings.add(l)
	}
	b.mu.Unlock()
	if l.Level >= levelWarn {
		signal(b.warned)
	}
}

// after is [shelf.after] for all lines. It also returns the place of the last line.
func (b *Book) after(number uint64, least level) ([]*line, place) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.mu.all.after(number, least), b.mu.end
}

// warningsAfter returns the warnings for a keeper that has those up to a number, in their order.
func (b *Book) warningsAfter(number uint64) []*line {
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

type lastWordsKey struct{}

// LastWords returns the context for a line after which the process ends. Logging with it waits a moment, until other nodes have the line.
func LastWords() context.Context {
	return context.WithValue(context.Background(), lastWordsKey{}, true)
}

// AreLastWords reports whether a line is logged with the context of [LastWords].
func AreLastWords(ctx context.Context) bool { return ctx.Value(lastWordsKey{}) != nil }

// Handler is a slog.Handler that writes into a book.
type Handler struct {
	book   *Book
	least  slog.Leveler
	attrs  [][2]string
	prefix string // of keys: the groups, each with a dot
}

// Handler returns a handler that writes the lines of a level and above into the book.
func (b *Book) Handler(least slog.Leveler) *Handler { return &Handler{book: b, least: least} }

// Enabled implements slog.Handler.
func (h *Handler) Enabled(_ context.Context, l slog.Level) bool { return l >= h.least.Level() }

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
	h.book.add(l)
	if s := h.book.shared.Load(); s != nil && AreLastWords(ctx) {
		s.flush()
	}
	return nil
}

// appendAttr appends an attribute as text. A group becomes its members.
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
