// Report runs `go test`, and prints what a developer needs from a run of the whole suite.
//
//	report [-budget DURATION] -- ARGUMENTS [-- ARGUMENTS]...
//
// Each list of arguments is one run of `go test`, and all runs make one report.
// It prints a line for each package and the output of failed tests. It ends with the slowest tests, a warning if the
// run took longer than the budget, each failed test's own messages, and the tests that were skipped because the machine
// lacks something. It fails only if `go test` does: a slow run is no failure.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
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
	var cpu time.Duration
	for len(args) > 0 {
		end := slices.Index(append(args, "--"), "--")
		used, failed := goTest(r, args[:end])
		cpu, err, args = cpu+used, errors.Join(err, failed), args[min(end+1, len(args)):]
	}
	r.summarize(time.Since(began), cpu, budget)
	return err
}

// goTest runs `go test` once, and returns the CPU time of all its processes.
func goTest(r *report, args []string) (cpu time.Duration, err error) {
	cmd := exec.CommandContext(context.Background(), "go", append([]string{"test", "-json"}, args...)...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return 0, err
	}
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	r.read(events)
	err = cmd.Wait()
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), err
}
