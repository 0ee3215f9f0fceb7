// Command cached is a node of a ringcache cluster; `cached local` runs a whole cluster of child nodes on this machine.
//
// Exit codes: 0 done, 1 refused or failed, with one line on standard error that says why, 2 usage. Under systemd, a
// wrong setting has 78.
package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime"
	"runtime/pprof"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/internal/cgroup"
	"github.com/ringcache/ringcache/internal/config"
	"github.com/ringcache/ringcache/internal/process"
	release "github.com/ringcache/ringcache/internal/version"
	"github.com/ringcache/ringcache/server"
)

// version replaces the built-in version if the build sets it with -X main.version.
var version string

func programVersion() string { return cmp.Or(version, release.String()) }

const (
	exitDone   = 0
	exitFailed = 1
	exitUsage  = 2
	// exitConfig is EX_CONFIG. It lets a unit tell a wrong setting from a crash, for which the Go runtime uses 2.
	exitConfig = 78
)

const description = `Run a node of ringcache, a Redis-compatible cache cluster.

  cached local                               try it: three nodes on this machine (cached help local)
  cached                                     start a new cluster with one node, at 127.0.0.1:7000
  cached --port 7001 --join 127.0.0.1:7000   add a node to that cluster
  cached check redis.conf                    a dry run: what a start in Redis's place would load and change

Each flag is also an environment variable (--http-port is RINGCACHE_HTTP_PORT) and a config file line
(http-port 8000), in that order of precedence. Write sizes as 64mb, and durations as 500ms or 5s.`

// logLevel is the level of the process's log. CONFIG SET loglevel changes it while the node runs.
var logLevel slog.LevelVar

func main() {
	args := cutOwnName(config.HideArgs())
	ctx, stop := signal.NotifyContext(context.Background(), stopSignals(isLocal(args[1:]))...)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	os.Exit(run(ctx, args[1:], os.Stdout, os.Stderr))
}

// isLocal reports whether the arguments ask for a cluster on this machine.
func isLocal(args []string) bool { return len(args) > 0 && args[0] == "local" }

// expandCommand translates the help and version commands to flags.
func expandCommand(args []string) []string {
	switch strings.Join(args, " ") {
	case "help", "help help", "help version":
		return []string{"-h"}
	case "help local", "local help":
		return []string{"local", "-h"}
	case "version":
		return []string{"--version"}
	}
	if len(args) > 0 && args[0] == "help" { // any other topic is presumably a setting
		return []string{"--help"}
	}
	return args
}

// run runs the program and returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	args = expandCommand(args)
	if isLocal(args) {
		cfg, done, err := parseLocal(args[1:], stdout)
		switch {
		case err != nil:
			return fail(stderr, exitUsage, fmt.Errorf("%w (see cached local -h)", err))
		case done:
			return exitDone
		}
		return runLocal(ctx, cfg, stdout, stderr)
	}
	checks := len(args) > 0 && args[0] == "check"
	if checks {
		args = args[1:]
	}
	cfg, done, err := config.Parse(args, description, "cached "+programVersion(), stdout)
	switch {
	case err != nil:
		return fail(stderr, exitCodeOf(config.Mistake(err), stderr, exitUsage), fmt.Errorf("%w (see cached -h)", err))
	case done:
		return exitDone
	}
	keepImageDir(&cfg, args, os.Getenv)
	if checks {
		return runCheck(ctx, &cfg, stdout, stderr)
	}
	out, err := logTo(&cfg, stderr)
	if err != nil {
		return fail(stderr, exitFailed, err)
	}
	priorities := isSystemdJournal(out)
	log := newAsyncLog(out, func(lost int) []byte {
		var line bytes.Buffer
		newNodeLogger(cfg, &line, priorities).Warn("log lines dropped: the log output is blocked", "lines", lost)
		return line.Bytes()
	})
	defer log.close()
	profiled, err := profile(strings.ReplaceAll(cfg.Profile, "%p", strconv.Itoa(cfg.Base().Port)))
	if err != nil {
		return fail(stderr, exitFailed, err)
	}
	defer profiled()
	if err := runNode(ctx, &cfg, newNodeLogger(cfg, log, priorities), log, out == stderr); err != nil {
		log.flush(logTimeout) // flush the log first, so that the error is the last line
		return fail(stderr, exitCodeOf(err, stderr, exitFailed), err)
	}
	return exitDone
}

// exitCodeOf returns the usual code, unless systemd should not restart the node after err.
func exitCodeOf(err error, stderr io.Writer, usual int) int {
	if isSystemdJournal(stderr) && config.IsLastingMistake(err) {
		return exitConfig
	}
	return usual
}

// runNode runs a node that owns this process, until the node stops or ctx ends.
func runNode(ctx context.Context, cfg *config.Config, logger *slog.Logger, out *asyncLog, logsToStderr bool) error {
	noteMissingMaxMemory(cfg)
	fitReplicaBuffer(cfg, containerMemory())
	threads := loops(cfg, processors(cgroup.Current()))
	runtime.GOMAXPROCS(threads + spareProcs)
	node, err := server.Start(ctx, server.Config{Logger: logger, Process: &process.Options{
		Config: *cfg, Version: programVersion(), Loops: threads, OnKeyspace: limitGoMemory,
		LogLevel: &logLevel, FlushLog: func() { out.flush(logTimeout) }, QuietFailure: logsToStderr,
		OnBusOpen: func(log *slog.Logger) func() { return writePID(cfg, log) },
		OnStarted: func(log *slog.Logger) { setUpCrashReports(log, cfg.DataDir()) },
		OnRemoved: func(log *slog.Logger) { afterRemoval(ctx, cfg, log) },
		OnServing: func(log *slog.Logger) func() { return supervise(ctx, cfg, log) },

		OnHandoffProgress: func(log *slog.Logger, within time.Duration) { extendStopTimeout(cfg, log, within) },
	}})
	if err == ctx.Err() && err != nil { //nolint:errorlint // Start returns this very error after a clean stop
		return nil //nolint:nilerr // a signal during startup is not a failure
	} else if errors.Is(err, server.ErrStopped) { // nor is a SHUTDOWN during a takeover
		return nil
	} else if err != nil {
		return err
	}
	select {
	case <-ctx.Done():
	case <-node.Done():
	}
	return node.Shutdown(context.WithoutCancel(ctx)) // shutdown-timeout ends a handoff that stalls
}

// profile writes a CPU profile to the file at path until done is called. It does nothing if path is empty.
func profile(path string) (done func(), err error) {
	if path == "" {
		return func() {}, nil
	}
	f, err := os.Create(path)
	if err != nil {
		return nil, fmt.Errorf("--cpu-profile: %w", err)
	}
	if err := pprof.StartCPUProfile(f); err != nil {
		f.Close()
		return nil, fmt.Errorf("--cpu-profile: %w", err)
	}
	return func() {
		pprof.StopCPUProfile()
		f.Close()
	}, nil
}

// fail prints one line and returns the code.
func fail(stderr io.Writer, code int, err error) int {
	prefix := ""
	if isSystemdJournal(stderr) {
		prefix = priorityPrefix(slog.LevelError)
	}
	fmt.Fprintf(stderr, "%scached: %s\n", prefix, strings.Join(strings.Fields(err.Error()), " "))
	return code
}
