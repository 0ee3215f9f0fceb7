package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ringcache/ringcache/bench/load"
)

// measurement is the result of one throughput run.
type measurement struct {
	rps                           float64 // requests per second
	p50Milli, p99Milli, p999Milli float64
	cpuMicro                      float64 // CPU time of all the subject's processes, user and system, per request
	clientCores                   float64 // cores that the load generator kept busy
}

// measure prepares the keyspace and runs one workload.
func measure(ctx context.Context, o *options, s *subject, p *point) (m measurement, err error) {
	if err := o.prepare(ctx, s, p); err != nil {
		return m, err
	}
	return o.drive(ctx, s, p, o.requestsAt(p))
}

// drive sends the requests, and takes the CPU time of servers and load generator before and after.
func (o *options) drive(ctx context.Context, s *subject, p *point, requests int) (m measurement, err error) {
	var traffic load.Options
	if p.driver == driverOwn {
		if traffic, err = o.ownTraffic(ctx, s, p); err != nil {
			return m, err
		}
	}
	clientBefore := clientCPU()
	micros, took, err := s.cpuDuring(func() (err error) {
		if p.driver == driverOwn {
			m, err = driveClosed(ctx, &traffic, p, requests)
		} else {
			m, err = o.driveRedis(ctx, s, p, requests)
		}
		return err
	})
	m.cpuMicro, m.clientCores = micros/float64(requests), (clientCPU()-clientBefore).Seconds()/took.Seconds()
	return m, err
}

// cpuDuring calls fn, and returns its duration and the CPU time that the subject's processes used meanwhile.
func (s *subject) cpuDuring(fn func() error) (micros float64, took time.Duration, err error) {
	before, err := s.cpuMicros()
	if err != nil {
		return 0, 0, err
	}
	began := time.Now()
	if err := fn(); err != nil {
		return 0, 0, err
	}
	took = time.Since(began)
	after, err := s.cpuMicros()
	return float64(after - before), took, err
}

// clientCPU returns the CPU time of this process and its exited children, which excludes running servers.
func clientCPU() (total time.Duration) {
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var u syscall.Rusage
		_ = syscall.Getrusage(who, &u) // fails only for invalid arguments
		total += time.Duration(u.Utime.Nano() + u.Stime.Nano())
	}
	return total
}

func (o *options) driveRedis(ctx context.Context, s *subject, p *point, requests int) (m measurement, err error) {
	before, err := s.errorReplies(ctx)
	if err != nil {
		return m, err
	}
	args := p.arguments(s, requests, o.keysAt(p.size), scenarios[p.test].command)
	out, err := s.redisBenchmark(ctx, benchmarkTimeout(requests), args)
	if err != nil {
		return m, err
	}
	after, err := s.errorReplies(ctx)
	if err != nil {
		return m, err
	}
	if after > before {
		return m, fmt.Errorf("%d requests failed", after-before)
	}
	return parseBenchmark(out)
}

// benchmarkTimeout assumes that a server slower than 1000 requests per second has hung.
func benchmarkTimeout(requests int) time.Duration {
	return time.Minute + time.Duration(requests)*time.Millisecond
}

// redisBenchmark runs redis-benchmark, which has no timeout of its own, and returns its output.
func (l launcher) redisBenchmark(ctx context.Context, limit time.Duration, args []string) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("the server did not answer all requests within %v", limit))
	defer cancel()
	out, err := l.command(ctx, "redis-benchmark", args...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("redis-benchmark: %w\n%s", cmp.Or(context.Cause(ctx), err), out)
	}
	return string(out), nil
}

// errorReplies sums total_error_replies over a cluster-aware subject, because redis-benchmark --cluster counts errors
// as successes. Without that flag it exits on an error, so errorReplies returns 0.
func (s *subject) errorReplies(ctx context.Context) (total int64, err error) {
	if !s.clusterAware {
		return 0, nil
	}
	for _, port := range s.ports {
		n, err := queryInfo(ctx, port, "stats", "total_error_replies")
		if err != nil {
			return 0, err
		}
		total += n
	}
	return total, nil
}

// ownTraffic returns the bench/load configuration for p.
func (o *options) ownTraffic(ctx context.Context, s *subject, p *point) (load.Options, error) {
	percent := uint64(0)
	if p.test == "set" {
		percent = 100
	}
	t, err := s.routedTraffic(ctx, o.dataset(p.size), p.clients, percent)
	switch p.test {
	case testMulti, testCrossSlot:
		o.dataset(p.size).asTransactions(&t, p.test == testCrossSlot)
	case testScript:
		o.dataset(p.size).asScripts(&t)
	}
	return t, err
}

// driveClosed runs a closed-loop load on one CPU, to match the single thread of redis-benchmark.
func driveClosed(ctx context.Context, t *load.Options, p *point, requests int) (m measurement, err error) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	w, took, err := load.Closed(ctx, *t, p.depth, uint64(requests))
	if err != nil {
		return m, err
	}
	if w.Errors > 0 {
		return m, fmt.Errorf("%d requests failed: %s", w.Errors, w.FirstError)
	}
	return measurement{
		rps: float64(requests) / took.Seconds(), p50Milli: w.Milli(50), p99Milli: w.Milli(99), p999Milli: w.Milli(99.9),
	}, nil
}

// parseBenchmark parses redis-benchmark's text output, because its CSV has no percentile above 99. p99.9 comes from the
// first line that reaches it, such as "99.902% <= 3.023 milliseconds (cumulative count 99904)".
//
// With --cluster, the threads stop only on a 250 ms tick, so the summary includes idle time. The rate then comes from
// the last progress line ("GET: rps=1.0 (overall: 1.0) ..."), and is NaN if there is none. The first line does not
// count, because it is printed after a millisecond.
func parseBenchmark(text string) (m measurement, err error) {
	ticked := 0.0
	progress, _, threads := strings.Cut(text, "multi-thread: yes")
	if threads {
		// A progress line has two "overall" values. The first is the rate.
		if at := strings.LastIndex(progress, "rps="); at > strings.Index(progress, "rps=") {
			_, overall, _ := strings.Cut(progress[at:], "(overall: ")
			text, _, _ := strings.Cut(overall, ")")
			ticked, _ = strconv.ParseFloat(text, 64) // stays 0 if the line has no rate
		}
	}
	_, text, _ = strings.Cut(text, "Latency by percentile distribution:")
	distribution, rest, _ := strings.Cut(text, "\n\n")
	for line := range strings.Lines(distribution) {
		var percent, milli float64
		if n, _ := fmt.Sscanf(line, "%f%% <= %f milliseconds", &percent, &milli); n == 2 && percent >= 99.9 {
			m.p999Milli = milli
			break
		}
	}
	_, summary, found := strings.Cut(rest, "throughput summary:")
	if fields := strings.Fields(summary); found && len(fields) > 0 {
		m.rps, _ = strconv.ParseFloat(fields[0], 64)
	}
	_, columns, _ := strings.Cut(summary, "max\n")
	fields := strings.Fields(columns) // avg, min, p50, p95, p99, max
	if m.rps <= 0 || m.p999Milli <= 0 || len(fields) < 6 {
		return m, fmt.Errorf("cannot parse the output of redis-benchmark: %.300q", text)
	}
	var err50, err99 error
	m.p50Milli, err50 = strconv.ParseFloat(fields[2], 64)
	m.p99Milli, err99 = strconv.ParseFloat(fields[4], 64)
	if threads {
		m.rps = cmp.Or(ticked, math.NaN())
	}
	return m, errors.Join(err50, err99)
}

// cpuMicros returns the total CPU time of the subject's processes. It fails if one of them has exited.
func (s *subject) cpuMicros() (int64, error) {
	if err := s.checkAlive(); err != nil {
		return 0, err
	}
	total := int64(0)
	for _, p := range s.procs {
		us, err := cpuMicros(p.Process.Pid)
		if err != nil {
			return 0, err
		}
		total += us
	}
	return total, nil
}

// cpuMicros sums the run times of a process's threads from /proc/PID/task/*/schedstat (nanoseconds), which is finer
// than the clock ticks of /proc/PID/stat.
func cpuMicros(pid int) (int64, error) {
	dir := fmt.Sprintf("/proc/%d/task", pid)
	tasks, err := os.ReadDir(dir)
	if err != nil {
		return 0, err
	}
	total := int64(0)
	for _, t := range tasks {
		text, err := os.ReadFile(dir + "/" + t.Name() + "/schedstat")
		if err != nil {
			continue // the thread has ended
		}
		first, _, _ := strings.Cut(string(text), " ")
		ns, err := strconv.ParseInt(first, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("schedstat of %d: %w", pid, err)
		}
		total += ns
	}
	return total / 1000, nil
}
