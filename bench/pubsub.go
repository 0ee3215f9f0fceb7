package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/ringcache/ringcache/bench/load"
	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/ring"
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
	fs.IntVar(&o.rounds, "rounds", 3, "number of interleaved rounds")
	fs.IntVar(&o.threads, "threads", 0, "--threads of every ringcache node; 0 uses the default")
	fs.IntVar(&o.size, "size", 32, "message size in bytes")
	fs.DurationVar(&o.span, "span", time.Second, "duration of each measurement")
	subscribers := fs.String("subscribers", "1,100,10000", "subscriber counts, comma-separated")
	pipelines := fs.String("pipeline", "1,64", "pipeline depths of the publisher, comma-separated")
	subjects := fs.String("subjects", subjectRedis+","+subjectNode+","+subjectAware+","+subjectCluster,
		"subjects, comma-separated; the others are compared with the first. The publisher of "+subjectAware+" connects to the channel's primary, and that of "+subjectCluster+" to another node")
	o.addProgramFlags(fs)
	if err := parseFlags(fs, args); err != nil {
		return nil, err
	}
	if o.rounds < 1 || o.threads < 0 || o.size < 0 || o.span <= 0 {
		return nil, fmt.Errorf("-rounds and -span must be positive, -threads and -size must not be negative (%w)", errUsage)
	}
	var err error
	if o.subjects, err = parseRingcacheOrRedis(*subjects, subjectFloor, subjectFloorPair, subjectFloorCluster); err != nil {
		return nil, err
	}
	if o.pipelines, err = parseCounts("pipeline", *pipelines); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(o.subjects, isFloor) && (*subscribers != "1" || *pipelines != "1" || o.size != targetSize) {
		return nil, fmt.Errorf("a floor needs -subscribers 1 -pipeline 1 -size %d (%w)", targetSize, errUsage)
	}
	o.subscribers, err = parseCounts("subscribers", *subscribers)
	return &o, err
}

// fanoutCase identifies a row of `bench pubsub`. depth is the publisher's pipeline depth.
type fanoutCase struct {
	subscribers, depth int
	subject            string
}

type fanoutResult struct{ perSecond, cpuMicro float64 }

// runPubSub measures message throughput.
func runPubSub(ctx context.Context, o *pubSubOptions, stdout, stderr io.Writer) error {
	dir, err := o.newWorkDir(ctx, o.subjects)
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	runs := make(map[fanoutCase][]fanoutResult)
	for round := 0; round < o.rounds && err == nil; round++ {
		var missing []string
		missing, err = o.forEachSubject(ctx, dir, func(s *subject) error {
			for _, n := range o.subscribers {
				err := o.measureDelivery(ctx, s, n, func(k fanoutCase, d fanoutResult) {
					runs[k] = append(runs[k], d)
					fmt.Fprintf(stderr, "round %d  %-20s %5d subscribers, pipeline %-4d %9.0f messages/s  %7.2f µs each\n", round+1, s.name, n, k.depth, d.perSecond, d.cpuMicro)
				})
				if err != nil {
					return err
				}
			}
			return nil
		})
		for _, what := range missing {
			fmt.Fprintln(stderr, "bench: skipped:", what)
		}
	}
	if len(runs) > 0 {
		o.print(stdout, runs)
	}
	return err
}

func (o *pubSubOptions) print(w io.Writer, runs map[fanoutCase][]fanoutResult) {
	fmt.Fprintf(w, "One publisher, messages of %d bytes; %s. Ratios are to %s.\n\n", o.size, roundsOf(runs), o.subjects[0])
	fmt.Fprintln(w, "| subscribers | pipeline | subject | deliveries/s | ratio | CPU µs/delivery | ratio |\n|---|---|---|---|---|---|---|")
	middle := func(k fanoutCase) fanoutResult {
		var rates, times []float64
		for _, d := range runs[k] {
			rates, times = append(rates, d.perSecond), append(times, d.cpuMicro)
		}
		return fanoutResult{median(rates), median(times)}
	}
	for _, n := range o.subscribers {
		for _, depth := range o.pipelines {
			base := middle(fanoutCase{n, depth, o.subjects[0]})
			for _, name := range o.subjects {
				d := middle(fanoutCase{n, depth, name})
				fmt.Fprintf(w, "| %d | %d | %s | %s | %s | %s | %s |\n", n, depth, name,
					formatCell(d.perSecond, 0), formatCell(d.perSecond/base.perSecond, 2), formatCell(d.cpuMicro, 3), formatCell(d.cpuMicro/base.cpuMicro, 2))
			}
		}
	}
}

// measureDelivery connects the subscribers, and measures each pipeline depth.
func (o *pubSubOptions) measureDelivery(ctx context.Context, s *subject, subscribers int, record func(fanoutCase, fanoutResult)) error {
	channel := "feed:" + strconv.Itoa(subscribers)
	addrs, err := s.prepareChannel(ctx, channel)
	if err != nil {
		return err
	}
	f, err := load.Subscribe(ctx, addrs, channel, subscribers, o.size)
	if err != nil {
		return err
	}
	defer f.Close()
	for _, depth := range o.pipelines {
		if _, _, err := f.Run(ctx, depth, o.span/10); err != nil { // warm up
			return err
		}
		before, err := s.cpuMicros()
		if err != nil {
			return err
		}
		delivered, took, err := f.Run(ctx, depth, o.span)
		if err != nil {
			return err
		}
		after, err := s.cpuMicros()
		if err != nil {
			return err
		}
		record(fanoutCase{subscribers, depth, s.name}, fanoutResult{float64(delivered) / took.Seconds(), float64(after-before) / float64(delivered)})
	}
	return nil
}

// prepareChannel raises maxclients on a single server, and returns the subject's addresses. The first is for the
// publisher, and is the channel's primary only for a cluster-aware subject. In a cluster, the last is never the
// primary, so a lone subscriber's messages cross nodes.
func (s *subject) prepareChannel(ctx context.Context, channel string) (addrs []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	c, err := client.Dial(ctx, addr(s.port), client.Options{})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for _, port := range s.ports {
		addrs = append(addrs, addr(port))
	}
	if isFloor(s.name) {
		return addrs, nil
	}
	if len(addrs) == 1 {
		_, err := c.Do(ctx, "CONFIG", "SET", "maxclients", strconv.Itoa(load.MaxConns+spareClients))
		return addrs, err
	}
	ranges, err := c.Slots(ctx)
	slot, index := int(ring.SlotOf([]byte(channel))), 1
	if s.clusterAware {
		index = 0
	}
	for _, r := range ranges {
		if at := slices.Index(addrs, r.Primary.Addr); at >= 0 && r.Start <= slot && slot <= r.End {
			addrs[at], addrs[index] = addrs[index], addrs[at]
			return addrs, nil
		}
	}
	return nil, errors.Join(fmt.Errorf("slot %d has no primary", slot), err)
}

// spareClients is headroom in maxclients for the publisher and for connections left from the previous measurement.
const spareClients = 1000
