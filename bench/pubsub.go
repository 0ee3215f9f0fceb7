package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/ringcache/ringcache/bench/load"
)

type pubSubOptions struct {
	options
	subscribers []int
	size        int
	span        time.Duration
}

func parsePubSub(args []string, stderr io.Writer) (*pubSubOptions, error) {
	var o pubSubOptions
	fs := newFlagSet("bench pubsub", stderr)
	o.addRoundFlags(fs, 3)
	fs.IntVar(&o.size, "size", smallValue, "message size in bytes")
	fs.DurationVar(&o.span, "span", time.Second, "duration of each measurement")
	subscribers := fs.String("subscribers", "1,100,10000", "subscriber counts, comma-separated")
	pipelines := fs.String("pipeline", "1,64", "pipeline depths of the publisher, comma-separated")
	subjects := fs.String("subjects", strings.Join([]string{subjectRedis, subjectNode, subjectAware, subjectCluster}, ","),
		subjectsUsage+". The publisher of "+subjectAware+" connects to the channel's primary, and that of "+subjectCluster+" to another node")
	o.addProgramFlags(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if o.rounds < 1 || o.threads < 0 || o.size < 0 || o.span <= 0 {
		return nil, fmt.Errorf("-rounds and -span must be positive, -threads and -size must not be negative (%w)", errUsage)
	}
	var errs [3]error
	o.subjects, errs[0] = parseRingcacheOrRedis(*subjects)
	o.pipelines, errs[1] = parseCounts("pipeline", *pipelines)
	o.subscribers, errs[2] = parseCounts("subscribers", *subscribers)
	return &o, errors.Join(errs[:]...)
}

// runPubSub measures the throughput of messages.
func runPubSub(ctx context.Context, o *pubSubOptions, stdout, stderr io.Writer) error {
	t := &sheet{
		caption:  fmt.Sprintf("One publisher, messages of %d bytes.", o.size),
		columns:  []column{{title: "deliveries/s", ratio: true}, {title: "CPU µs/delivery", places: 3, ratio: true}},
		progress: stderr,
	}
	measure := func(s *subject) error {
		for _, n := range o.subscribers {
			all, err := s.measurePublish(ctx, n, o.size, o.span, o.pipelines...)
			if err != nil {
				return err
			}
			for i, m := range all {
				t.add(fmt.Sprintf("%s, pipeline %d", plural(n, "subscriber"), o.pipelines[i]), s.name, m.rps, m.cpuMicro)
			}
		}
		return nil
	}
	return o.inRounds(ctx, stdout, func(dir string) error { return o.forEachInstalled(ctx, dir, stderr, measure) }, t)
}

// spareClients is the headroom in maxclients for the publisher, and for connections left from an earlier measurement.
const spareClients = 1000

// measurePublish returns, for each pipeline depth of one publisher, the rate of deliveries and the CPU time of each.
// Of several nodes, the first subscriber's is not the channel's primary, so that messages cross nodes. The publisher's
// is the primary only for a cluster-aware subject.
func (s *subject) measurePublish(ctx context.Context, subscribers, size int, span time.Duration, depths ...int) (all []measurement, err error) {
	channel := "feed:" + strconv.Itoa(subscribers)
	nodes, err := s.addrsByRole(ctx, channel)
	if err != nil {
		return nil, err
	}
	switch {
	case len(nodes) > 1 && !s.clusterAware:
		nodes[0], nodes[1] = nodes[1], nodes[0]
	case len(nodes) == 1 && subscribers > spareClients:
		if _, err := query(ctx, s.port, "CONFIG", "SET", "maxclients", strconv.Itoa(load.MaxConns+spareClients)); err != nil {
			return nil, err
		}
	}
	f, err := load.Subscribe(ctx, nodes, channel, subscribers, size)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for _, depth := range depths {
		if _, _, err := f.Run(ctx, depth, span/10); err != nil { // warms up
			return nil, err
		}
		var delivered int
		micros, took, err := s.cpuDuring(func() (err error) {
			delivered, _, err = f.Run(ctx, depth, span)
			return err
		})
		if err != nil {
			return nil, err
		}
		all = append(all, measurement{rps: float64(delivered) / took.Seconds(), cpuMicro: micros / float64(delivered)})
	}
	return all, nil
}
