package boot

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/ring/control"
	"github.com/ringcache/ringcache/server/internal/observe/logs"
)

// nodeLog is the handler of a node's log. Each line goes to the program's handler, and into the buffer from which
// `cachectl logs` reads.
type nodeLog struct {
	output, buffered slog.Handler
	*logShared
}

// logShared is shared by a nodeLog and the handlers derived from it.
type logShared struct {
	flush   func()
	buffer  *logs.Buffer
	secrets secrets
	names   names
}

func newNodeLog(o *Options) *nodeLog {
	p := &logShared{flush: o.FlushLog, buffer: logs.NewBuffer()}
	p.secrets.learn(&o.Config)
	return &nodeLog{o.Log, p.buffer.Handler(o.LogLevel), p}
}

// sanitize replaces node IDs with addresses, and masks secrets. Doing this in each handler's ReplaceAttr would double
// the cost of a log line.
func (p *logShared) sanitize(a slog.Attr) slog.Attr {
	if a.Value = a.Value.Resolve(); a.Value.Kind() == slog.KindGroup {
		return slog.GroupAttrs(a.Key, p.sanitizeAll(a.Value.Group())...)
	}
	return p.secrets.inAttr(p.names.replace(nil, a))
}

func (p *logShared) sanitizeAll(attrs []slog.Attr) []slog.Attr {
	shown := make([]slog.Attr, len(attrs))
	for i, a := range attrs {
		shown[i] = p.sanitize(a)
	}
	return shown
}

// Enabled implements slog.Handler.
func (h *nodeLog) Enabled(ctx context.Context, level slog.Level) bool {
	return h.buffered.Enabled(ctx, level)
}

// Handle implements slog.Handler.
func (h *nodeLog) Handle(ctx context.Context, r slog.Record) error {
	shown := slog.NewRecord(r.Time, r.Level, h.secrets.inMessage(r.Message), r.PC)
	r.Attrs(func(a slog.Attr) bool {
		shown.AddAttrs(h.sanitize(a))
		return true
	})
	var err error
	if h.output.Enabled(ctx, r.Level) {
		err = h.output.Handle(ctx, shown)
	}
	if logs.IsFatal(ctx) {
		h.flush()
	}
	return errors.Join(err, h.buffered.Handle(ctx, shown))
}

// WithAttrs implements slog.Handler. The buffer omits "self", because the merged log names each line's node anyway.
func (h *nodeLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	written := h.output.WithAttrs(h.sanitizeAll(attrs))
	kept := slices.DeleteFunc(h.sanitizeAll(attrs), func(a slog.Attr) bool { return a.Key == "self" })
	return &nodeLog{written, h.buffered.WithAttrs(kept), h.logShared}
}

// WithGroup implements slog.Handler.
func (h *nodeLog) WithGroup(name string) slog.Handler {
	return &nodeLog{h.output.WithGroup(name), h.buffered.WithGroup(name), h.logShared}
}

// shareLogs lets other nodes read this node's log, and forwards its warnings to them until stop is called.
func shareLogs(w runningNode, p *nodeLog) (stop func()) {
	p.secrets.learn(w.settings.Load())
	w.settings.OnSet(func(_, now *config.Config) { p.secrets.learn(now) })
	return logs.NewService(p.buffer, w.topics, w.control.Ready()).Close
}

// recordExitError logs a fatal error to the shared buffer only; Run writes it to the program's log as the last line. It
// must be called while the other nodes are still reachable.
func recordExitError(log *slog.Logger, err error) {
	if shouldRestart(err) || errors.Is(err, control.ErrRemoved) { // the node restarts, or has no peers left
		return
	}
	if p, ok := log.Handler().(*nodeLog); ok && err != nil {
		slog.New(&nodeLog{slog.DiscardHandler, p.buffered, p.logShared}).Error("the node is exiting", "err", err)
	}
}
