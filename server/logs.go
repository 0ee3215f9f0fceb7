package server

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/observe/logs"
)

// processLog is the handler of the process's log. Each line goes to standard error or the log file, and into the book, from which
// `cachectl logs` reads.
type processLog struct {
	written, kept slog.Handler
	*logParts
}

// logParts is what all handlers of the process have in common.
type logParts struct {
	out     *patientLog
	book    *logs.Book
	secrets secrets
}

// newProcessLog writes to w, and into a new book.
func newProcessLog(cfg *config.Config, w io.Writer) *processLog {
	p := &logParts{book: logs.NewBook()}
	p.secrets.learn(cfg)
	p.out = newPatientLog(w, func(lost int) []byte {
		var line bytes.Buffer
		newLogger(*cfg, &line).Warn("lines of the log are left out: nobody took them", "lines", lost)
		return line.Bytes()
	})
	return &processLog{newLogger(*cfg, p.out).Handler(), p.book.Handler(&logLevel), p}
}

// newLogger writes in the form that the settings ask for, at logLevel.
func newLogger(cfg config.Config, w io.Writer) *slog.Logger {
	o := &slog.HandlerOptions{Level: &logLevel}
	if cfg.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, o))
	}
	return slog.New(slog.NewTextHandler(w, o))
}

// shown is an attribute as people see it: with addresses for the ids of nodes, and without secrets. This is not left to the option
// ReplaceAttr of each handler, which would double the cost of a line.
func (p *logParts) shown(a slog.Attr) slog.Attr {
	if a.Value = a.Value.Resolve(); a.Value.Kind() == slog.KindGroup {
		return slog.GroupAttrs(a.Key, p.allShown(a.Value.Group())...)
	}
	return p.secrets.inAttr(nodeNames.replace(nil, a))
}

func (p *logParts) allShown(attrs []slog.Attr) []slog.Attr {
	shown := make([]slog.Attr, len(attrs))
	for i, a := range attrs {
		shown[i] = p.shown(a)
	}
	return shown
}

// Enabled implements slog.Handler.
func (p *processLog) Enabled(ctx context.Context, level slog.Level) bool {
	return p.kept.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (p *processLog) Handle(ctx context.Context, r slog.Record) error {
	shown := slog.NewRecord(r.Time, r.Level, p.secrets.inMessage(r.Message), r.PC)
	r.Attrs(func(a slog.Attr) bool {
		shown.AddAttrs(p.shown(a))
		return true
	})
	err := p.written.Handle(ctx, shown)
	if logs.AreLastWords(ctx) {
		p.out.flush(logPatience)
	}
	return errors.Join(err, p.kept.Handle(ctx, shown))
}

// WithAttrs implements slog.Handler. The book does without the attribute "self", because the merged log names the node of each line.
func (p *processLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	written := p.written.WithAttrs(p.allShown(attrs))
	kept := slices.DeleteFunc(p.allShown(attrs), func(a slog.Attr) bool { return a.Key == "self" })
	return &processLog{written, p.kept.WithAttrs(kept), p.logParts}
}

// WithGroup implements slog.Handler.
func (p *processLog) WithGroup(name string) slog.Handler {
	return &processLog{p.written.WithGroup(name), p.kept.WithGroup(name), p.logParts}
}

// shareLogs lets the cluster read the log of this node, and passes its warnings on until stop is called.
func shareLogs(w watched) (stop func()) {
	p, ok := w.log.Handler().(*processLog)
	if !ok {
		return func() {}
	}
	p.secrets.learn(w.settings.Load())
	w.settings.OnSet(func(_, now *config.Config) { p.secrets.learn(now) })
	noteCrashes(w.log, w.settings.Load().DataDir())
	return logs.Share(p.book, w.survey, w.control.Ready()).Close
}

// keepEnd notes for the other nodes why this one ends, if that is an error. It has to be called while the node can still reach them.
// Standard error gets its own line later, as the very last one.
func keepEnd(log *slog.Logger, err error) {
	if again(err) || errors.Is(err, control.ErrRemoved) { // the process goes on, or has nobody to tell
		return
	}
	if p, ok := log.Handler().(*processLog); ok && err != nil {
		slog.New(&processLog{slog.DiscardHandler, p.kept, p.logParts}).Error("the node ends", "err", err)
	}
}
