package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"

	"github.com/coreos/go-systemd/v22/journal"
)

// isSystemdJournal reports whether w is the stream to systemd's journal, which takes a line's priority from a prefix.
func isSystemdJournal(w io.Writer) bool {
	connected, _ := journal.StderrIsJournalStream()
	return connected && w == io.Writer(os.Stderr)
}

// priorityPrefix returns the prefix of a line of that level.
func priorityPrefix(level slog.Level) string {
	priority := journal.PriDebug
	switch {
	case level >= slog.LevelError:
		priority = journal.PriErr
	case level >= slog.LevelWarn:
		priority = journal.PriWarning
	case level >= slog.LevelInfo:
		priority = journal.PriInfo
	}
	return fmt.Sprintf("<%d>", priority)
}

// priorityHandler has each line of its Handler, which must write to out, begin with its priority.
type priorityHandler struct {
	slog.Handler
	out *priorityWriter
}

type priorityWriter struct {
	w     io.Writer
	mu    sync.Mutex // held while a record is written
	level slog.Level // of that record
}

func (p *priorityWriter) Write(line []byte) (int, error) {
	_, err := p.w.Write(append([]byte(priorityPrefix(p.level)), line...))
	return len(line), err
}

func (h priorityHandler) Handle(ctx context.Context, r slog.Record) error {
	h.out.mu.Lock()
	defer h.out.mu.Unlock()
	h.out.level = r.Level
	return h.Handler.Handle(ctx, r)
}

func (h priorityHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return priorityHandler{h.Handler.WithAttrs(attrs), h.out}
}

func (h priorityHandler) WithGroup(name string) slog.Handler {
	return priorityHandler{h.Handler.WithGroup(name), h.out}
}
