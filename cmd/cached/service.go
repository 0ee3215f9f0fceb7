package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/ringcache/ringcache/internal/config"
)

// Permissions of new files, before the umask.
const (
	logPerm = 0o644
	pidPerm = 0o644
	dirPerm = 0o700 // data directory
)

// logFile reopens --logfile for every write, so that logrotate can move it. Failed writes go to fallback.
type logFile struct {
	path     string
	fallback io.Writer
}

func (f *logFile) Write(line []byte) (int, error) {
	file, err := os.OpenFile(f.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, logPerm)
	if err != nil {
		return f.fallback.Write(line)
	}
	n, err := file.Write(line)
	if cerr := file.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return f.fallback.Write(line)
	}
	return n, nil
}

// logTo returns the log's destination: --logfile, whose path it announces on stderr, or else stderr.
func logTo(cfg *config.Config, stderr io.Writer) (io.Writer, error) {
	if cfg.LogFile == "" {
		return stderr, nil
	}
	f := &logFile{cfg.Path(cfg.LogFile), stderr}
	if !filepath.IsAbs(cfg.LogFile) && cfg.Dir != "" {
		if err := os.MkdirAll(cfg.Dir, dirPerm); err != nil {
			return nil, fmt.Errorf("--logfile: %w", err)
		}
	}
	file, err := os.OpenFile(f.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, logPerm)
	if err != nil {
		return nil, fmt.Errorf("--logfile: %w", err)
	}
	file.Close()
	foreground := ""
	if cfg.Daemonize == config.Yes {
		foreground = ", and stays in the foreground despite daemonize yes"
	}
	fmt.Fprintf(stderr, "cached: this node writes its log to %s%s\n", f.path, foreground)
	return f, nil
}

// writePID writes --pidfile, if set. As in Redis, failure is not fatal. remove deletes the file unless another process
// has overwritten it.
func writePID(cfg *config.Config, log *slog.Logger) (remove func()) {
	if cfg.PidFile == "" {
		return func() {}
	}
	path := cfg.Path(cfg.PidFile)
	own := strconv.Itoa(os.Getpid()) + "\n"
	if err := os.WriteFile(path, []byte(own), pidPerm); err != nil {
		log.Warn("cannot write the pid file", "err", err)
		return func() {}
	}
	return func() {
		if text, err := os.ReadFile(path); err == nil && string(text) == own {
			_ = os.Remove(path)
		}
	}
}

// supervise sends systemd READY now and STOPPING when ctx ends. done ensures that a quick exit still sends STOPPING.
func supervise(ctx context.Context, cfg *config.Config, log *slog.Logger) (done func()) {
	notifySupervisor(cfg, log, daemon.SdNotifyReady)
	notifyStop := sync.OnceFunc(func() { notifySupervisor(cfg, log, daemon.SdNotifyStopping) })
	forget := context.AfterFunc(ctx, notifyStop)
	return func() {
		if forget(); ctx.Err() != nil {
			notifyStop()
		}
	}
}

// extendStopTimeout asks systemd not to kill the node within that time, even if TimeoutStopSec expires.
func extendStopTimeout(cfg *config.Config, log *slog.Logger, within time.Duration) {
	notifySupervisor(cfg, log, "EXTEND_TIMEOUT_USEC="+strconv.FormatInt(within.Microseconds(), 10))
}

// notifySupervisor sends state to systemd, if --supervised asks for it.
func notifySupervisor(cfg *config.Config, log *slog.Logger, state string) {
	switch cfg.Supervised {
	case "systemd", "auto":
		if told, err := daemon.SdNotify(false, state); err != nil {
			log.Warn("cannot notify systemd", "err", err)
		} else if !told && cfg.Supervised == "systemd" && state == daemon.SdNotifyReady {
			log.Warn("systemd expects no notifications from this node: set Type=notify in the unit, or remove --supervised systemd")
		}
	case "upstart":
		if state == daemon.SdNotifyReady {
			log.Warn("readiness notification supports only systemd, not upstart")
		}
	}
}

// newNodeLogger is newLogger, and with priorities gives each line its prefix for systemd's journal.
func newNodeLogger(cfg config.Config, w io.Writer, priorities bool) *slog.Logger {
	if !priorities {
		return newLogger(cfg, w)
	}
	out := &priorityWriter{w: w}
	return slog.New(priorityHandler{newLogger(cfg, out).Handler(), out})
}

// newLogger returns a logger in the configured format that follows logLevel.
func newLogger(cfg config.Config, w io.Writer) *slog.Logger {
	o := &slog.HandlerOptions{Level: &logLevel}
	if cfg.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, o))
	}
	return slog.New(slog.NewTextHandler(w, o))
}
