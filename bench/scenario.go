package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/ringcache/ringcache/client"
)

// redisDefault are the tests of redis-benchmark's default list but PING.
var redisDefault = []string{
	"set", "get", "incr", "lpush", "rpush", "lpop", "rpop", "sadd", "hset", "spop", "zadd", "zpopmin", "lrange_100", "lrange_300",
	"lrange_500", "lrange_600", "mset",
}

// scenario is what a test of redis-benchmark needs so that its figures are those of the command alone, done to data that is there:
// reading keys that are not there or popping from an empty collection would measure nothing, and redis-benchmark's own LRANGE tests
// push first.
type scenario struct {
	fill    string   // the test that fills the keyspace beforehand; "" = none
	kind    fillKind // how much
	command []string // what is sent instead of redis-benchmark's own test
}

type fillKind int

const (
	fillAsMuch fillKind = iota // as will be measured, since it is taken away
	fillKeys                   // every key; it stays
	fillFew                    // fewElements; they stay
)

// fewElements is how many elements the list of an LRANGE has.
const fewElements = 1000

// manyMembers is the number of different members where each that is added shall be a new one.
const manyMembers = 1_000_000_000

var scenarios = map[string]scenario{
	"set": {fill: "set", kind: fillKeys}, "get": {fill: "set", kind: fillKeys},
	"lpop": {fill: "lpush"}, "rpop": {fill: "lpush"}, "spop": {fill: "sadd"}, "zpopmin": {fill: "zadd"},
	"lrange_100": {fill: "lpush", kind: fillFew, command: []string{"LRANGE", "mylist", "0", "99"}},
	"lrange_300": {fill: "lpush", kind: fillFew, command: []string{"LRANGE", "mylist", "0", "299"}},
	"lrange_500": {fill: "lpush", kind: fillFew, command: []string{"LRANGE", "mylist", "0", "499"}},
	"lrange_600": {fill: "lpush", kind: fillFew, command: []string{"LRANGE", "mylist", "0", "599"}},
}

// arguments of redis-benchmark for a test.
func (p *point) arguments(s *subject, requests, keys int, command []string) []string {
	if s.aware {
		// It then gives each key a tag of one of the slots, so that there are that many times more keys.
		keys = max(keys/client.TotalSlots, 1)
	}
	args := []string{
		"-p", strconv.Itoa(s.port), "-n", strconv.Itoa(requests), "-c", strconv.Itoa(p.clients), "-P", strconv.Itoa(p.depth),
		"-d", strconv.Itoa(p.size), "-r", strconv.Itoa(keys),
	}
	if s.aware {
		args = append(args, "--cluster")
	}
	if command == nil {
		return append(args, "-t", p.test)
	}
	return append(args, command...)
}

// Filling by redis-benchmark.
const (
	// fillTimes: it chooses keys at random, so of n keys that are set so many times n times one in 150 is left out.
	fillTimes   = 5
	fillClients = 50
	fillDepth   = 16
	// fillAwareDepth is less, as all keys of a cluster-aware pipeline are of one slot, which has a few only.
	fillAwareDepth = 4
)

// prepare brings a subject's keyspace into the state that a test starts from.
func (o *options) prepare(ctx context.Context, s *subject, p *point) error {
	sc := scenarios[p.test]
	if sc.fill == "" {
		return nil
	}
	fill := point{driverRedis, sc.fill, fillDepth, p.size, fillClients}
	if s.aware {
		fill.depth = fillAwareDepth
	}
	requests, keys := o.requestsAt(p), manyMembers
	switch sc.kind {
	case fillKeys:
		keys = o.keysAt(p.size)
		requests = fillTimes * keys
	case fillFew:
		requests = fewElements
	case fillAsMuch:
	}
	// redis-benchmark has other keys than bench/load where clients know the slots.
	ownKeys := sc.kind == fillKeys && (!s.aware || p.driver == driverOwn)
	state := fmt.Sprint(fill.test, fill.size, requests, ownKeys)
	if s.holds == state && sc.kind != fillAsMuch {
		return nil
	}
	s.holds = ""
	if err := s.flush(ctx); err != nil {
		return err
	}
	if ownKeys {
		if err := s.fillAll(ctx, o.dataset(p.size)); err != nil {
			return err
		}
	} else if _, err := s.redisBenchmark(ctx, patience(requests), fill.arguments(s, requests, keys, nil)); err != nil {
		return err
	}
	s.holds = state
	return nil
}
