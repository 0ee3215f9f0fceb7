package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"
)

type journalOptions struct {
	launcher
	rounds, threads int
	depth, conns    int
	keys            []int
	size            int
	subjects        []string
	span            time.Duration // of the load without compaction
	overwrites      int           // per key
	cachectl        string        // path
}

func parseJournal(args []string, stderr io.Writer) (*journalOptions, error) {
	var o journalOptions
	fs := newFlagSet("bench journal", stderr)
	fs.IntVar(&o.rounds, "rounds", 3, "number of interleaved rounds")
	keys := fs.String("keys", "500000,5000000", "numbers of keys, comma-separated")
	fs.IntVar(&o.size, "size", 32, "value size in bytes")
	fs.IntVar(&o.depth, "pipeline", 16, "pipeline depth of the SET load")
	fs.IntVar(&o.conns, "clients", 50, "connections")
	fs.DurationVar(&o.span, "span", 3*time.Second, "duration of the load before a compaction")
	fs.IntVar(&o.overwrites, "overwrites", 3, "writes per key, while the size on disk is watched")
	fs.IntVar(&o.threads, "threads", 0, "--threads of ringcache; 0 uses the default")
	fs.StringVar(&o.cachectl, "cachectl", "", "`path` of cachectl (default: build it)")
	subjects := fs.String("subjects", subjectRedis+","+subjectNode, "subjects, comma-separated; PATH selects another cached binary")
	o.addProgramFlags(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if min(o.rounds, o.size, o.depth, o.conns, o.overwrites) < 1 || o.threads < 0 {
		return nil, fmt.Errorf("-rounds, -size, -pipeline, -clients and -overwrites must be positive (%w)", errUsage)
	}
	var errs [2]error
	o.keys, errs[0] = parseCounts("keys", *keys)
	o.subjects, errs[1] = parseSingleProcess(*subjects)
	return &o, errors.Join(errs[:]...)
}

// A figure is one result of a run.
type figure struct {
	name  string
	value float64
}

// runJournal measures compaction, backup, the size on disk and loading, with appendfsync everysec.
func runJournal(ctx context.Context, o *journalOptions, stdout, stderr io.Writer) error {
	dir, err := o.newWorkDir(ctx, o.subjects)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if o.cachectl, err = o.buildCachectl(ctx, dir, o.cachectl); err != nil {
		return err
	}
	var columns []string
	runs := make(map[string][][]figure)
	for round := range o.rounds {
		for _, keys := range o.keys {
			for _, name := range o.subjects {
				column := fmt.Sprintf("%s, %d keys", name, keys)
				figures, err := o.measureJournal(ctx, dir, name, keys)
				if err != nil {
					return fmt.Errorf("%s: %w", column, err)
				}
				if runs[column] = append(runs[column], figures); round == 0 {
					columns = append(columns, column)
				}
				fmt.Fprintf(stderr, "round %d  %s\n", round+1, column)
			}
		}
	}
	fmt.Fprintf(stdout, "Values of %d bytes; %d clients send SET at pipeline %d, as fast as they can. Redis's backup is BGSAVE. These are %s.\n\n",
		o.size, o.conns, o.depth, roundsOf(runs))
	fmt.Fprintf(stdout, "| | %s |\n|---|%s\n", strings.Join(columns, " | "), strings.Repeat("---|", len(columns)))
	for row, f := range runs[columns[0]][0] {
		cells := []string{f.name}
		for _, column := range columns {
			var values []float64
			for _, figures := range runs[column] {
				values = append(values, figures[row].value)
			}
			cells = append(cells, formatCell(median(values), 2))
		}
		fmt.Fprintf(stdout, "| %s |\n", strings.Join(cells, " | "))
	}
	return nil
}
