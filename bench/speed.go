package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"time"
)

// run measures speed and memory, prints tables, and writes them to the directory of -report.
func run(ctx context.Context, o *options, args []string, stdout, stderr io.Writer) error {
	if err := o.requireProgram("redis-benchmark"); err != nil {
		return err
	}
	dir, err := o.newWorkDir(ctx, o.subjects)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	r := speedTables{date: time.Now(), args: args, options: o, table: newTable()}
	r.missing, err = measureSpeed(ctx, o, dir, r.table, stderr)
	if len(r.table.points) == 0 {
		return err
	}
	if err == nil && o.memoryKeys > 0 {
		r.bytes = make(map[string]float64)
		_, err = o.forEachSubject(ctx, dir, func(s *subject) error {
			n, err := s.overhead(ctx, o.memoryKeys)
			if err != nil {
				return err
			}
			r.bytes[s.name] = n
			fmt.Fprintf(stderr, "%-22s %6.1f bytes of overhead per key\n", s.name, n)
			return nil
		})
	}
	// Print partial results even after an interrupt.
	r.env = o.detectEnvironment(context.WithoutCancel(ctx), r.table.subjects)
	r.write(stdout)
	if err != nil {
		return fmt.Errorf("incomplete run: %w", err)
	}
	if o.report == "" {
		return nil
	}
	return r.save(o.report)
}

// measureSpeed measures every subject at every point, in rounds. missing lists the subjects that are not installed.
func measureSpeed(ctx context.Context, o *options, dir string, t *table, progress io.Writer) (missing []string, err error) {
	for _, points := range o.plan() {
		for round := range o.rounds {
			missing, err = o.forEachSubject(ctx, dir, func(s *subject) error {
				t.addSubject(s.name)
				for _, p := range points {
					if !p.drives(s) {
						continue
					}
					m, err := measure(ctx, o, s, &p)
					if err != nil {
						return err
					}
					t.add(s.name, p, m)
					fmt.Fprintf(progress, "round %d  %-22s %-13s %-4s P=%-3d %5d B %4d clients %9s ops/s  p99 %6.2f ms  %5.2f µs CPU/request\n",
						round+1, s.name, p.driver, p.test, p.depth, p.size, p.clients, formatCell(m.rps, 0), m.p99Milli, m.cpuMicro)
				}
				return nil
			})
			if err != nil {
				return missing, err
			}
		}
	}
	return missing, nil
}
