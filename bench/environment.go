package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"runtime"
	"strings"
)

// environment describes the machine and the program versions behind a report.
type environment struct {
	processors int
	processor  string // CPU model
	memoryMB   int64
	kernel     string
	versions   []string // one per program
}

// detectMachine inspects the hardware and the kernel. Anything undetectable is reported as unknown.
func detectMachine() environment {
	f := environment{processors: runtime.NumCPU(), processor: "unknown", kernel: runtime.GOOS}
	if text, err := os.ReadFile("/proc/cpuinfo"); err == nil {
		f.processor = field(string(text), "model name")
	}
	if text, err := os.ReadFile("/proc/meminfo"); err == nil {
		var kb int64
		if _, err := fmt.Sscanf(field(string(text), "MemTotal"), "%d kB", &kb); err == nil {
			f.memoryMB = kb >> 10
		}
	}
	if text, err := os.ReadFile("/proc/sys/kernel/osrelease"); err == nil {
		release, _, _ := strings.Cut(strings.TrimSpace(string(text)), "-")
		f.kernel = "Linux " + release
	}
	return f
}

// detectEnvironment adds the versions of the subjects' programs to detectMachine.
func (l launcher) detectEnvironment(ctx context.Context, subjects []string) environment {
	f := detectMachine()
	f.versions = []string{
		"ringcache " + l.firstOutput(ctx, "git", "describe", "--tags", "--always", "--dirty") + ", built with " + runtime.Version(),
		l.firstOutput(ctx, "redis-benchmark", "--version"),
	}
	programs := map[string][]string{
		subjectRedis: {"redis-server"}, subjectRedisCluster: {"redis-server"}, subjectProxy: {"redis-server", "nutcracker"},
		subjectMemcached: {"memcached"}, subjectValkey: {subjectValkey},
	}
	seen := map[string]bool{}
	for _, s := range subjects {
		for _, program := range programs[s] {
			if !seen[program] {
				seen[program] = true
				f.versions = append(f.versions, l.firstOutput(ctx, program, "--version"))
			}
		}
	}
	return f
}

// field returns the value of a "name : value" line in a /proc file.
func field(text, name string) string {
	for line := range strings.Lines(text) {
		if key, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return "unknown"
}

// firstOutput returns the first line that a program prints.
func (l launcher) firstOutput(ctx context.Context, program string, args ...string) string {
	out, _ := l.command(ctx, program, args...).CombinedOutput() // some programs exit nonzero after --version
	line, _, _ := bytes.Cut(bytes.TrimSpace(out), []byte("\n"))
	if len(line) == 0 {
		return program + ", version unknown"
	}
	return strings.TrimPrefix(string(line), "This is ") // twemproxy's version line starts this way
}
