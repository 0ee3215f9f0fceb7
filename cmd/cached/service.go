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

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/ringcache/ringcache/internal/config"
)

// What redis.conf says about the process and those who look after it: its log, its process id, and its supervisor.

// Permissions of new files, before the umask.
const (
	logPerm = 0o644
	pidPerm = 0o644
	dirPerm = 0o700 // of the data directory
)

// logFile is the file of --logfile. Each line opens it anew, so that it may be moved away at any time, as logrotate does.
// Lines that can't be written there go to other.
type logFile struct {
	path  string
	other io.Writer
}

func (f *logFile) Write(line []byte) (int, error) {
	file, err := os.OpenFile(f.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, logPerm)
	if err != nil {
		return f.other.Write(line)
	}
	n, err := file.Write(line)
	if cerr := file.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return f.other.Write(line)
	}
	return n, nil
}

// logTo is where the log goes: to the file of --logfile, or to stderr. Somebody who looks at stderr learns of the file.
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
		foreground = ", and stays in the foreground in spite of daemonize yes"
	}
	fmt.Fprintf(stderr, "cached: this node writes its log to %s%s\n", f.path, foreground)
	return f, nil
}

// writePID writes the file of --pidfile, if there is one, and returns what removes it. Another process may have its id there
// by then, and its file stays. As in Redis, a node runs without the file if it can't be written.
func writePID(cfg *config.Config, log *slog.Logger) (remove func()) {
	if cfg.PidFile == "" {
		return func() {}
	}
	path := cfg.Path(cfg.PidFile)
	own := strconv.Itoa(os.Getpid()) + "\n"
	if err := os.WriteFile(path, []byte(own), pidPerm); err != nil {
		log.Warn("no file with the process id", "err", err)
		return func() {}
	}
	return func() {
		if text, err := os.ReadFile(path); err == nil && string(text) == own {
			_ = os.Remove(path) // the node has ended in order, whatever becomes of the file
		}
	}
}

// supervise tells systemd that the node is ready, and that it stops when ctx ends. done waits for that second word, which a node that stops quickly would leave unsaid.
func supervise(ctx context.Context, cfg *config.Config, log *slog.Logger) (done func()) {
	tellSupervisor(cfg, log, daemon.SdNotifyReady)
	tellStop := sync.OnceFunc(func() { tellSupervisor(cfg, log, daemon.SdNotifyStopping) })
	forget := context.AfterFunc(ctx, tellStop)
	return func() {
		if forget(); ctx.Err() != nil {
			tellStop()
		}
	}
}

// tellSupervisor tells systemd about the state of this node, if the settings say so.
func tellSupervisor(cfg *config.Config, log *slog.Logger, state string) {
	switch cfg.Supervised {
	case "systemd", "auto":
		if told, err := daemon.SdNotify(false, state); err != nil {
			log.Warn("systemd can't be told about the state of this node", "err", err)
		} else if !told && cfg.Supervised == "systemd" && state == daemon.SdNotifyReady {
			log.Warn("systemd does not ask for the state of this node: supervised systemd is for services of Type=notify")
		}
	case "upstart":
		if state == daemon.SdNotifyReady {
			log.Warn("upstart is not told that this node is ready: only systemd is")
		}
	}
}

// newLogger writes in the form that the settings ask for, at logLevel.
func newLogger(cfg config.Config, w io.Writer) *slog.Logger {
	o := &slog.HandlerOptions{Level: &logLevel}
	if cfg.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, o))
	}
	return slog.New(slog.NewTextHandler(w, o))
}
