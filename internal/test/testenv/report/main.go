// Report runs `go test`, and prints what a developer needs from a run of the whole suite.
//
//	report [-budget DURATION] -- ARGUMENTS [-- ARGUMENTS]...
//
// Each list of arguments is one run of `go test`, and all runs make one report.
// It prints a line for each package and the output of failed tests. It ends with the slowest tests, the CPU time of
// compiling, linking and running, a warning if the run took longer than the budget, each failed test's own messages,
// and the tests that were skipped because the machine lacks something. It fails only if `go test` does: a slow run is
// no failure.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"time"
)

func main() {
	budget := flag.Duration("budget", 0, "warn if the run takes longer; 0 never warns")
	flag.Parse()
	if err := run(*budget, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "go test:", err)
		os.Exit(1)
	}
}

func run(budget time.Duration, args []string) (err error) {
	began, r := time.Now(), newReport(os.Stdout)
	var cpu cpuTime
	for len(args) > 0 {
		end := slices.Index(append(args, "--"), "--")
		err = errors.Join(err, goTest(r, &cpu, args[:end]))
		args = args[min(end+1, len(args)):]
	}
	r.summarize(time.Since(began), &cpu, budget)
	return err
}

// goTest runs `go test` once, and adds the CPU time of all its processes to cpu.
func goTest(r *report, cpu *cpuTime, args []string) error {
	graph, err := os.CreateTemp("", "ringcache-actions-*.json")
	if err != nil {
		return err
	}
	defer os.Remove(graph.Name())
	defer graph.Close()
	args = append([]string{"test", "-json", "-debug-actiongraph", graph.Name()}, args...)
	cmd := exec.CommandContext(context.Background(), "go", args...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	r.read(events)
	failed := cmd.Wait()
	cpu.total += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	actions, err := io.ReadAll(graph)
	if err == nil {
		err = cpu.addBuild(actions)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "The time of the build counts as running:", err)
	}
	return failed
}
