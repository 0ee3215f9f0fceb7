package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/server/logs"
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
	replace := func(groups []string, a slog.Attr) slog.Attr { return p.secrets.replace(nodeNames.replace(groups, a)) }
	p.out = newPatientLog(w, func(lost int) []byte {
		var line bytes.Buffer
		slog.New(formatLog(cfg, &line, replace)).Warn("lines of the log are left out: nobody took them", "lines", lost)
		return line.Bytes()
	})
	kept := p.book.Handler(slog.HandlerOptions{Level: &logLevel, ReplaceAttr: func(groups []string, a slog.Attr) slog.Attr {
		if a.Key == "self" { // the merged log names the node of each line anyway
			return slog.Attr{}
		}
		return replace(groups, a)
	}})
	return &processLog{formatLog(cfg, p.out, replace), kept, p}
}

// formatLog writes in the form that the settings ask for, at logLevel.
func formatLog(cfg *config.Config, w io.Writer, replace func([]string, slog.Attr) slog.Attr) slog.Handler {
	o := &slog.HandlerOptions{Level: &logLevel, ReplaceAttr: replace}
	if cfg.LogFormat == "json" {
		return slog.NewJSONHandler(w, o)
	}
	return slog.NewTextHandler(w, o)
}

// Enabled implements slog.Handler.
func (p *processLog) Enabled(ctx context.Context, level slog.Level) bool {
	return p.written.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (p *processLog) Handle(ctx context.Context, r slog.Record) error {
	err := p.written.Handle(ctx, r)
	if logs.AreLastWords(ctx) {
		p.out.flush(logPatience)
	}
	return errors.Join(err, p.kept.Handle(ctx, r))
}

// WithAttrs implements slog.Handler.
func (p *processLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &processLog{p.written.WithAttrs(attrs), p.kept.WithAttrs(attrs), p.logParts}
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
	if p, ok := log.Handler().(*processLog); ok && err != nil {
		slog.New(p.kept).Error("the node ends", "err", err)
	}
}
