package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"time"
)

type reportOptions struct {
	options
	span  time.Duration
	draft string // directory for a trial run; "" = the published report
}

const minReportRounds = 5

func parseReport(args []string, stderr io.Writer) (*reportOptions, error) {
	o := reportOptions{options: options{subjects: reportSubjects}}
	fs := newFlagSet("bench report", stderr)
	fs.IntVar(&o.rounds, "rounds", minReportRounds, "number of interleaved rounds")
	fs.DurationVar(&o.span, "span", 1500*time.Millisecond, "target duration of one measurement; request counts are sized to it")
	fs.IntVar(&o.keys, "keys", 100_000, "number of distinct keys (fewer with large values)")
	fs.IntVar(&o.memoryKeys, "memory-keys", memoryKeyCount, "number of keys for the memory measurement")
	fs.StringVar(&o.draft, "draft", "", "write a trial report to this `directory`; allows uncommitted changes and fewer rounds")
	o.addProgramFlags(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if o.rounds < 1 || o.span <= 0 || o.keys < 1 || o.memoryKeys < 1 {
		return nil, fmt.Errorf("-rounds, -span, -keys and -memory-keys must be positive (%w)", errUsage)
	}
	if o.draft == "" && o.rounds < minReportRounds {
		return nil, fmt.Errorf("-rounds must be at least %d without -draft (%w)", minReportRounds, errUsage)
	}
	return &o, nil
}

// runReport measures the suite, saves the results and renders them. A failed run writes no results.
func runReport(ctx context.Context, o *reportOptions, stdout, stderr io.Writer) error {
	began, env := time.Now(), detectMachine()
	r := &results{runInfo: runInfo{
		Draft: o.draft != "", Commit: "unknown", Date: began.UTC().Format(time.DateOnly), Go: runtime.Version(),
		Cores: env.processors, CPU: env.processor, MemoryGB: (env.memoryMB + 512) >> 10, Kernel: env.kernel,
		Rounds: o.rounds, Span: o.span.String(), Keys: o.keys, MemoryKeys: o.memoryKeys, LoadPercent: defaultLoadPercent,
	}}
	root := filepath.Clean(o.draft)
	var err error
	if r.Versions, err = o.peerVersions(ctx); err != nil {
		return err
	}
	if !r.Draft {
		if r.Commit, err = o.publishableCommit(ctx, root, os.Environ()); err != nil {
			return err
		}
		o.build = func(ctx context.Context, dir string) error { return o.buildRelease(ctx, dir, r.Commit) }
	}
	for _, name := range []string{readmeFile, pageFile} {
		if _, err := r.withBlock(root, name, ""); err != nil {
			return err
		}
	}
	fmt.Fprintf(stderr, "building cached, to compare it with %s\n", strings.Join(r.Versions, ", "))
	dir, err := o.newWorkDir(ctx, o.subjects)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := o.measureSuite(ctx, dir, r, stderr); err != nil {
		return err
	}
	if err := r.save(root); err != nil {
		return err
	}
	fmt.Fprintln(stderr, "measured in", time.Since(began).Round(time.Second))
	return runRender(ctx, &root, stdout, stderr)
}

// publishableCommit returns the commit in root, if it alone determines how the nodes behave.
func (l launcher) publishableCommit(ctx context.Context, root string, environ []string) (string, error) {
	for _, v := range environ {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "RINGCACHE_") {
			return "", fmt.Errorf("the report measures default settings; unset %s, or use -draft DIR", name)
		}
	}
	changes, err := l.command(ctx, "git", "-C", root, "status", "--porcelain").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("the report needs a git checkout: %w\n%s", err, changes)
	}
	if len(changes) > 0 {
		return "", fmt.Errorf("the working tree has uncommitted changes; commit them, or use -draft DIR:\n%s", changes)
	}
	commit, err := l.command(ctx, "git", "-C", root, "rev-parse", "--short", "HEAD").Output()
	return strings.TrimSpace(string(commit)), err
}

// buildRelease builds cached as users do, and copies it to dir so that a later build cannot replace it during the run.
func (l launcher) buildRelease(ctx context.Context, dir, commit string) error {
	if out, err := l.command(ctx, "make", "build").CombinedOutput(); err != nil {
		return fmt.Errorf("make build: %w\n%s", err, out)
	}
	if now, err := l.publishableCommit(ctx, ".", nil); err != nil || now != commit {
		return errors.Join(errors.New("the checkout changed during the build; run the report again"), err)
	}
	binary, err := os.ReadFile("bin/cached")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "cached"), binary, 0o755)
}

var versionNumber = regexp.MustCompile(`\d+\.\d+\.\d+`)

// peerVersions returns the name and version of each program that the report needs. It checks their identity, because
// Valkey installs itself under Redis's names too.
func (l launcher) peerVersions(ctx context.Context) (versions []string, err error) {
	var errs []error
	for _, p := range []struct{ program, banner, name string }{
		{"redis-server", "Redis", "Redis"},
		{"valkey-server", "Valkey", "Valkey"},
		{"nutcracker", "nutcracker", "twemproxy"},
		{"memcached", "memcached", "memcached"},
		{"redis-benchmark", "redis-benchmark", "redis-benchmark"},
	} {
		if err := l.requireProgram(p.program); err != nil {
			errs = append(errs, err)
			continue
		}
		banner := l.firstOutput(ctx, p.program, "--version")
		version := versionNumber.FindString(banner)
		if !strings.HasPrefix(banner, p.banner) || version == "" {
			errs = append(errs, fmt.Errorf("%s is not the expected program: its version is %q; %s", l.path(p.program), banner, installHints[p.program]))
		}
		versions = append(versions, p.name+" "+version)
	}
	return versions, errors.Join(append(errs, l.requireProgram("redis-cli"))...)
}
