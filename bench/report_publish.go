package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/ringcache/ringcache/bench/load"
	"github.com/ringcache/ringcache/client"
	"github.com/ringcache/ringcache/ring"
)

// measurePublish records the rate of deliveries from one publisher to p.clients subscribers, and the CPU time of each.
func (o *reportOptions) measurePublish(ctx context.Context, s *subject, p point, r *results) error {
	channel := "feed:" + strconv.Itoa(p.clients)
	addrs, err := s.channelAddrs(ctx, channel)
	if err != nil {
		return err
	}
	f, err := load.Subscribe(ctx, addrs, channel, p.clients, p.size)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, _, err := f.Run(ctx, p.depth, o.span/10); err != nil { // warm up
		return err
	}
	before, err := s.cpuMicros()
	if err != nil {
		return err
	}
	delivered, took, err := f.Run(ctx, p.depth, o.span)
	if err != nil {
		return err
	}
	after, err := s.cpuMicros()
	if err != nil {
		return err
	}
	r.add(cell{s.name, p}, metricOps, math.Round(float64(delivered)/took.Seconds()))
	r.add(cell{s.name, p}, metricCPU, float64(after-before)/float64(delivered))
	return nil
}

// channelAddrs returns the subject's addresses. The first is for the publisher, and the last for the first subscriber.
// Of three nodes, neither is the channel's primary, so that messages cross nodes.
func (s *subject) channelAddrs(ctx context.Context, channel string) (addrs []string, err error) {
	for _, port := range s.ports {
		addrs = append(addrs, addr(port))
	}
	if len(addrs) == 1 {
		return addrs, nil
	}
	ctx, cancel := context.WithTimeout(ctx, replyTimeout)
	defer cancel()
	c, err := client.Dial(ctx, addr(s.port), client.Options{})
	if err != nil {
		return nil, err
	}
	defer c.Close()
	ranges, err := c.Slots(ctx)
	slot := int(ring.SlotOf([]byte(channel)))
	for _, r := range ranges {
		if at := slices.Index(addrs, r.Primary.Addr); at >= 0 && r.Start <= slot && slot <= r.End {
			addrs[at], addrs[1] = addrs[1], addrs[at]
			return addrs, nil
		}
	}
	return nil, errors.Join(fmt.Errorf("slot %d has no primary", slot), err)
}
