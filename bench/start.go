package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"time"
)

// startPoll is the pause between attempts to write. It is small compared with the few milliseconds in which Valkey
// starts.
const startPoll = 500 * time.Microsecond

func parseStart(args []string, stderr io.Writer) (*options, error) {
	var o options
	fs := newFlagSet("bench start", stderr)
	o.addRoundFlags(fs, 5)
	subjects := fs.String("subjects", subjectValkey+","+subjectNode, "single servers, comma-separated; a path selects another cached binary")
	o.addProgramFlags(fs)
	err := parseFlags(fs, args)
	if err != nil {
		return nil, err
	}
	if o.rounds < 1 || o.threads < 0 {
		return nil, fmt.Errorf("-rounds must be positive, -threads must not be negative (%w)", errUsage)
	}
	o.subjects, err = parseSingleProcess(*subjects, subjectValkey)
	return &o, err
}

// runStart measures the time from the start of a process to the reply to its first SET.
func runStart(ctx context.Context, o *options, stdout, stderr io.Writer) error {
	t := &sheet{caption: "One process in a new directory.", columns: []column{{title: "ms", places: 1, ratio: true}}, progress: stderr}
	return o.inRounds(ctx, stdout, func(dir string) error {
		for _, name := range o.subjects {
			took, err := o.measureStart(ctx, dir, name)
			if err == nil {
				t.add("start to first SET", name, took.Seconds()*1000)
			} else if skipMissing(stderr, err) != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
		}
		return nil
	}, t)
}

func (o *options) measureStart(ctx context.Context, dir, name string) (time.Duration, error) {
	s, err := o.newSubject(dir, name)
	if err != nil {
		return 0, err
	}
	defer s.kill()
	s.port = freePorts(1)[0]
	began := time.Now()
	if isRingcache(name) {
		err = s.addNode(cachedOf(dir, name), s.port, threadFlags(o.threads))
	} else {
		err = s.addRedis(s.port)
	}
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		_, refused := query(ctx, s.port, "SET", "key", "value")
		if refused == nil {
			return time.Since(began), nil
		}
		if err := cmp.Or(s.checkAlive(), sleep(ctx, startPoll)); err != nil {
			return 0, fmt.Errorf("%w; the last SET failed with: %w", err, refused)
		}
	}
}
