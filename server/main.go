// Package server runs a node of a ringcache cluster.
package server

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"runtime/pprof"
	"strconv"
	"strings"

	"github.com/ringcache/ringcache/internal/config"
)

// version is set by the build.
var version = "dev"

// Exit codes.
const (
	exitDone   = 0
	exitFailed = 1
	exitUsage  = 2
)

// maxStarts limits how often a node is started again because it was removed, or because a backup had been restored. Each
// can be the reason only once.
const maxStarts = 4

const description = `A node of ringcache: a cluster that is one Redis-like cache.

  cached                            a node at 127.0.0.1:7000, a cluster of its own
  cached --join 10.0.0.4:7000 ...   a node that joins a cluster
  cached local                      a cluster of three nodes on this machine (cached local -h)

Every setting is a flag, a variable of the environment (--node-timeout is RINGCACHE_NODE_TIMEOUT), a line of the
file that --config names (node-timeout 1s), and in CONFIG GET. Flags come first, then the environment, then the file.
Secrets belong into files or the environment: others see flags in the list of processes for a moment.
Sizes read 64mb, times 500ms or 5s.`

// logLevel is the level of the process's log. CONFIG SET loglevel changes it while the node runs.
var logLevel slog.LevelVar

// Main runs the program cached, and exits.
func Main(buildVersion string) {
	version = buildVersion
	args := config.HideArgs()
	ctx, stop := signal.NotifyContext(context.Background(), stopSignals(isLocal(args[1:]))...)
	context.AfterFunc(ctx, stop) // a second signal ends the process at once
	os.Exit(run(ctx, args[1:], os.Stdout, os.Stderr))
}

// isLocal reports whether the arguments ask for a cluster on this machine.
func isLocal(args []string) bool { return len(args) > 0 && args[0] == "local" }

// run is the whole program. It returns the exit code.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	if isLocal(args) {
		cfg, done, err := parseLocal(args[1:], stdout)
		switch {
		case err != nil:
			return fail(stderr, exitUsage, fmt.Errorf("%w (cached local -h shows how)", err))
		case done:
			return exitDone
		}
		return runLocal(ctx, cfg, stdout, stderr)
	}
	cfg, done, err := config.Parse(args, description, "cached "+version, stdout)
	switch {
	case err != nil:
		return fail(stderr, exitUsage, fmt.Errorf("%w (cached -h shows how)", err))
	case done:
		return exitDone
	}
	logLevel.Set(cfg.SlogLevel())
	out, err := logTo(&cfg, stderr)
	if err != nil {
		return fail(stderr, exitFailed, err)
	}
	handler := newProcessLog(&cfg, out)
	defer handler.out.close()
	log := slog.New(handler)
	cfg.Log(log)
	profiled, err := profile(strings.ReplaceAll(cfg.Profile, "%p", strconv.Itoa(cfg.Port)))
	if err != nil {
		return fail(stderr, exitFailed, err)
	}
	defer profiled()
	for range maxStarts {
		if err = runNode(ctx, cfg, log); !again(err) {
			break
		}
	}
	if err != nil {
		if out != stderr {
			log.Error("the node ends", "err", err)
		}
		handler.out.flush(logPatience) // the reason is to be the last line
		return fail(stderr, exitFailed, err)
	}
	return exitDone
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
	fmt.Fprintf(stderr, "cached: %s\n", strings.Join(strings.Fields(err.Error()), " "))
	return code
}
